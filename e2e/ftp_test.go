package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const (
	ftpPatience = 5 * time.Second
	ftpFileSize = 64 << 10
)

// An ftpCase is a way to balance FTP, and what docs/reference/port-lists.md says about it.
type ftpCase struct {
	name, vip string
	service   string // the keys of the service, without destinations
	port      string // of the destinations
	masq      bool
	helper    bool   // ip_vs_ftp is loaded
	passive   string // what works; see ftpSession.result
	active    string
}

const (
	ftpNever   = ""
	ftpUnmoved = "before"
	ftpIdle    = "before idle" // a running download survives only if the server sends first
	ftpRunning = "before running"
	ftpAlways  = "before idle running"
)

var ftpCases = []ftpCase{
	{"snat, list", "10.9.0.110", "'tcp://10.9.0.110:21,30000-30999', snat: auto, scheduler: rr, persistence: {timeout: 1h}", "0", true, false, ftpAlways, ftpNever},
	{"droute, list", "10.9.0.109", "'tcp://10.9.0.109:20-21,30000-30999', scheduler: rr, persistence: {timeout: 1h}", "0", false, false, ftpAlways, ftpAlways},
	{"masq, list", "10.9.0.111", "'tcp://10.9.0.111:21,30000-30999', scheduler: rr, persistence: {timeout: 1h}", "0", true, false, ftpAlways, ftpIdle},
	{"droute, mark", "10.9.0.100", "fwmark://21, scheduler: rr, persistence: {timeout: 1h}", "0", false, false, ftpAlways, ftpAlways},
	{"masq, mark", "10.9.0.101", "fwmark://22, scheduler: rr, persistence: {timeout: 1h}", "0", true, false, ftpAlways, ftpIdle},
	{"droute, mark, servers with ports", "10.9.0.108", "fwmark://23, scheduler: rr, persistence: {timeout: 1h}", "21", false, false, ftpRunning, ftpRunning},
	{"droute, every port", "10.9.0.102", "tcp://10.9.0.102:0, scheduler: rr, persistence: {timeout: 1h}", "0", false, false, ftpAlways, ftpAlways},
	{"droute, port 21", "10.9.0.103", "tcp://10.9.0.103:21, scheduler: rr, persistence: {timeout: 1h}", "21", false, false, ftpRunning, ftpRunning},
	{"droute, port 21, mh", "10.9.0.104", "tcp://10.9.0.104:21, scheduler: mh, persistence: {timeout: 1h}", "21", false, false, ftpAlways, ftpAlways},
	{"droute, port 21, no persistence", "10.9.0.105", "tcp://10.9.0.105:21, scheduler: rr", "21", false, false, ftpNever, ftpNever},
	{"masq, port 21, no helper", "10.9.0.106", "tcp://10.9.0.106:21, scheduler: rr", "21", true, false, ftpNever, ftpNever},
	{"masq, port 21", "10.9.0.107", "tcp://10.9.0.107:21, scheduler: rr", "21", true, true, ftpUnmoved, ftpAlways},
	{"masq, mark, helper", "10.9.0.101", "", "0", true, true, ftpNever, ftpAlways},
}

const ftpRules = `table ip ftp {
	chain prerouting {
		type filter hook prerouting priority mangle
		ip daddr 10.9.0.100 tcp dport { 20, 21, 30000-30999 } meta mark set 21
		ip daddr 10.9.0.101 tcp dport { 21, 30000-30999 } meta mark set 22
		ip daddr 10.9.0.108 meta mark set 23
	}
	chain postrouting {
		type nat hook postrouting priority srcnat
		ip saddr { 10.1.0.21, 10.1.0.22 } tcp sport 20 snat to 10.9.0.101
		ip saddr { 10.1.0.41, 10.1.0.42 } tcp sport 20 snat to 10.9.0.111
	}
}`

// TestFTP moves the VIPs under sessions with vsftpd.
func TestFTP(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Guest)
	l := newLab(t, barePair, slowly, withoutSyncKey, withKey("vip.networks", "{inside: eth1}"))
	vsftpd := l.unpacked("vsftpd/usr/sbin/vsftpd")
	l.net().AddSegment(l.bridge + "i")
	for i, n := range l.nodes {
		l.link(l.bridge+"i", n.ns, "eth1", fmt.Sprintf("10.1.0.%d/24", 11+i))
		l.net().Sysctl(n.ns, "net.ipv4.ip_forward=1")
		l.runIn(n.ns, "nft", ftpRules)
	}
	client := l.prefix + "c"
	l.host(client, "10.9.0.51")
	l.net().Address(client, "eth0", "10.9.0.52/24")

	vips, services, direct := "vips:\n  - {address: 10.1.0.1/24, network: inside}\n", "services:\n", []string{}
	for _, c := range ftpCases {
		servers, forward := "10.9.0.2", "droute"
		switch {
		case c.service == "":
			continue
		case !c.masq:
			direct = append(direct, c.vip)
		case c.name == "snat, list":
			servers, forward = "10.9.0.3", "masq"
		case c.name == "masq, list":
			servers, forward = "10.1.0.4", "masq"
		case c.port == "0":
			servers, forward = "10.1.0.2", "masq"
		default:
			servers, forward = "10.1.0.3", "masq"
		}
		vips += "  - " + c.vip + "\n"
		services += fmt.Sprintf("  - {service: %s, destinations: [{address: '%[2]s1:%[3]s', forward: %[4]s}, {address: '%[2]s2:%[3]s', forward: %[4]s}]}\n",
			c.service, servers, c.port, forward)
	}
	for _, n := range []string{"1", "2"} {
		l.ftpServer(vsftpd, l.realServer("r"+n, "10.9.0.2"+n, direct...).ns, "")
		l.host(l.prefix+"s"+n, "10.9.0.3"+n)
		l.ftpServer(vsftpd, l.prefix+"s"+n, "pasv_address=10.9.0.110\n")
		for prefix, settings := range map[string]string{"2": "pasv_address=10.9.0.101\n", "3": "", "4": "pasv_address=10.9.0.111\n"} {
			ns := l.prefix + "m" + prefix + n
			l.namespace(ns)
			l.link(l.bridge+"i", ns, "eth0", "10.1.0."+prefix+n+"/24")
			l.defaultRoutes(ns, "10.1.0.1")
			l.ftpServer(vsftpd, ns, settings)
		}
	}
	l.startAll()
	// No standby can copy the persistence on port 21 exactly, once that has had clients.
	healthy := func(hadClients bool) error {
		if out, code := l.nodes[0].ha("status", "--check"); code != 0 {
			return errors.New(out)
		}
		out, code := l.nodes[0].ha("status", "sync", "--check", "-o", "json")
		onlyUnlike := strings.Count(out, `"code"`) == 1 && strings.Contains(out, `"code": "unlike"`)
		return unless(hadClients && onlyUnlike || !hadClients && code == 0, "%s", out)
	}
	t.Log(l.awaitLeader().mustApply(vips+services, "apply", "-f", "-"))

	for _, helper := range []bool{false, true} {
		if helper {
			l.run("modprobe", "ip_vs_ftp")
		}
		l.await("healthy cluster", func() error { return healthy(helper) })
		var sessions []*ftpSession
		for _, from := range []string{"10.9.0.51", "10.9.0.52"} {
			var opening sync.WaitGroup
			for _, c := range ftpCases {
				for _, passive := range []bool{true, false} {
					if c.helper == helper {
						s := &ftpSession{ftpCase: c, ns: client, from: from, usesPASV: passive}
						sessions = append(sessions, s)
						opening.Go(func() { s.open(t) })
					}
				}
			}
			opening.Wait()
		}
		leader := l.awaitLeader()
		leader.mustHA("transfer", l.others(leader)[0].name, "--timeout", "1m")
		time.Sleep(6 * time.Second) // until the former owner relays nothing
		// In the other order, so that rr does not repeat its choices.
		for _, half := range [][]*ftpSession{sessions[len(sessions)/2:], sessions[:len(sessions)/2]} {
			var resuming sync.WaitGroup
			for _, s := range half {
				resuming.Go(func() { s.resume(t) })
			}
			resuming.Wait()
		}
	}
}

func (l *lab) ftpServer(vsftpd, ns, settings string) {
	l.t.Helper()
	dir := filepath.Join(l.dir, ns)
	settings += "listen=YES\nrun_as_launching_user=YES\nseccomp_sandbox=NO\nisolate=NO\nisolate_network=NO\nanonymous_enable=YES\nno_anon_password=YES\nftp_username=nobody\n" +
		"connect_from_port_20=YES\npasv_min_port=30000\npasv_max_port=30999\nanon_root=" + dir + "\n"
	err := errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(dir+"/file", make([]byte, ftpFileSize), 0o644), os.WriteFile(dir+"/empty", nil, 0o644),
		os.WriteFile(dir+".conf", []byte(settings), 0o600))
	must(l.t, err)
	l.net().Start(ns, exec.Command(vsftpd, dir+".conf"), os.DevNull)
}

// An ftpSession is two logins of a client. During the move, one is idle, and the other downloads.
type ftpSession struct {
	ftpCase
	ns, from string
	usesPASV bool

	idle, busy *ftpLogin
	download   net.Conn
	result     []string // the steps that have worked
	failures   []error
}

func (s *ftpSession) step(name string, err error) {
	if err == nil {
		s.result = append(s.result, name)
	} else {
		s.failures = append(s.failures, fmt.Errorf("%s: %w", name, err))
	}
}

func (s *ftpSession) open(t *testing.T) {
	var err error
	if s.idle, err = s.login(t); err == nil {
		err = s.idle.fetch()
	}
	if err == nil {
		s.busy, err = s.login(t)
	}
	if err == nil {
		s.download, err = s.busy.retrieve("file")
	}
	s.step("before", err)
}

func (s *ftpSession) resume(t *testing.T) {
	if s.download != nil {
		s.step("idle", s.idle.fetch())
		s.step("running", s.busy.finish(s.download, ftpFileSize))
	}
	want := s.active
	if s.usesPASV {
		want = s.passive
	}
	if got := strings.Join(s.result, " "); got != want && (want != ftpIdle || got != ftpAlways) {
		t.Errorf("%s, passive %t, from %s: %q works, want %q: %v", s.name, s.usesPASV, s.from, got, want, s.failures)
	}
}

type ftpLogin struct {
	*ftpSession
	conn net.Conn
	text *textproto.Conn
}

// smallWindow keeps a download from ending before it is read.
func smallWindow(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 8<<10) })
}

func (s *ftpSession) dial(address string) (net.Conn, error) {
	return netlab.Dial(s.ns, net.Dialer{Timeout: ftpPatience, LocalAddr: &net.TCPAddr{IP: net.ParseIP(s.from)}, Control: smallWindow, KeepAlive: -1}, address)
}

func (s *ftpSession) login(t *testing.T) (*ftpLogin, error) {
	conn, err := s.dial(s.vip + ":21")
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = conn.Close() })
	f := &ftpLogin{s, conn, textproto.NewConn(conn)}
	_, greeted := f.ask(220, "")
	_, admitted := f.ask(230, "USER anonymous")
	_, err = f.ask(200, "TYPE I")
	return f, errors.Join(greeted, admitted, err)
}

// ask sends a command, unless it is empty, and reads the reply.
func (f *ftpLogin) ask(code int, command string) (reply string, err error) {
	if err = f.conn.SetDeadline(time.Now().Add(ftpPatience)); err == nil && command != "" {
		err = f.text.PrintfLine("%s", command)
	}
	if err == nil {
		_, reply, err = f.text.ReadResponse(code)
	}
	return reply, err
}

// retrieve returns the data connection for a file. Like a firewall, it insists that the other end is the VIP.
func (f *ftpLogin) retrieve(name string) (data net.Conn, err error) {
	commas := strings.NewReplacer(".", ",")
	if f.usesPASV {
		reply, err := f.ask(227, "PASV")
		if err != nil {
			return nil, err
		}
		var high, low int
		if _, err := fmt.Sscanf(reply, "Entering Passive Mode ("+commas.Replace(f.vip)+",%d,%d)", &high, &low); err != nil {
			return nil, fmt.Errorf("%s: %w", reply, err)
		}
		if data, err = f.dial(fmt.Sprint(f.vip, ":", high<<8|low)); err == nil {
			_, err = f.ask(150, "RETR "+name)
		}
		return data, err
	}
	var listener net.Listener
	if err := netlab.Enter(f.ns, func() (err error) {
		listener, err = (&net.ListenConfig{Control: smallWindow, KeepAlive: -1}).Listen(context.Background(), "tcp4", f.from+":0")
		return err
	}); err != nil {
		return nil, err
	}
	defer listener.Close()
	port := listener.Addr().(*net.TCPAddr).Port
	if _, err = f.ask(200, fmt.Sprintf("PORT %s,%d,%d", commas.Replace(f.from), port>>8, port&255)); err == nil {
		_, err = f.ask(150, "RETR "+name)
	}
	if err == nil {
		data, err = listener.Accept() // the server has connected
	}
	if err == nil && data.RemoteAddr().String() != f.vip+":20" {
		return nil, errors.Join(fmt.Errorf("the data comes from %s", data.RemoteAddr()), data.Close())
	}
	return data, err
}

func (f *ftpLogin) finish(data net.Conn, size int64) error {
	_ = data.SetDeadline(time.Now().Add(ftpPatience))
	n, err := io.Copy(io.Discard, data)
	if _ = data.Close(); err != nil || n != size {
		return fmt.Errorf("%d of %d bytes: %v", n, size, err)
	}
	_, err = f.ask(226, "")
	return err
}

func (f *ftpLogin) fetch() error {
	data, err := f.retrieve("empty")
	if err != nil {
		return err
	}
	return f.finish(data, 0)
}
