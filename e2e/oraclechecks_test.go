package e2e_test

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// oracleChecks are the checks of the server 10.9.0.21, each in a service of its own. At its address
// 10.9.0.23, the server answers only the second address of a director.
var oracleChecks = []struct {
	name, conf string
	weights    [2]string // while the server is healthy, and while it is not; default: 10 and 0
}{
	{name: "TCP", conf: "TCP_CHECK {\nconnect_port 81\n}"},
	{name: "TCP from bindto", conf: "TCP_CHECK {\nconnect_ip 10.9.0.23\nconnect_port 81\nbindto {{self}}0\nbind_if eth0\n}"},
	{name: "TCP without bindto", conf: "TCP_CHECK {\nconnect_ip 10.9.0.23\nconnect_port 81\n}", weights: [2]string{"0", "0"}},
	{name: "HTTP status", conf: "HTTP_GET {\nconnect_port 82\nurl {\npath /status\n}\n}"},
	{name: "HTTP digest from bindto", conf: "HTTP_GET {\nconnect_ip 10.9.0.23\nconnect_port 82\nbindto {{self}}0\nurl {\npath /\ndigest 46c48bec0d282018b9d167eef7711b2c\n}\n}"},
	{name: "HTTP regex", conf: "HTTP_GET {\nconnect_port 82\nurl {\npath /\nregex \"U[P]\"\nregex_options caseless\n}\n}"},
	{name: "SSL with SNI and a client certificate", conf: "SSL_GET {\nconnect_port 83\nenable_sni\nurl {\npath /status\n}\n}"},
	{name: "SMTP with two hosts", conf: "SMTP_CHECK {\nhost {\nconnect_port 587\nconnect_timeout 2\n}\nhost {\nconnect_port 25\nconnect_timeout 2\n}\n}"},
	{name: "DNS from bindto", conf: "DNS_CHECK {\nconnect_ip 10.9.0.23\nconnect_port 53\nbindto {{self}}0\ntype mx\nname example.org\n}"},
	{name: "UDP", conf: "UDP_CHECK {\nconnect_port 84\n}"},
	{name: "UDP reply", conf: "UDP_CHECK {\nconnect_port 85\npayload ff01\nrequire_reply ffXX 75\nmin_reply_length 3\n}"},
	{name: "PING", conf: "PING_CHECK {\n}"},
	{name: "MISC", conf: "MISC_CHECK {\nmisc_path \"/run/check 10.9.0.21 'two words'\"\nmisc_timeout 10\n}"},
	{name: "MISC dynamic", conf: "MISC_CHECK {\nmisc_path /run/weigh\nmisc_timeout 10\nmisc_dynamic\n}", weights: [2]string{"10", "47"}},
}

// TestOracleChecks compares which servers are in service with keepalived and with its imported
// configuration, while a server fails in the way that each kind of check notices, and recovers.
func TestOracleChecks(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	conf := oracleInstance("") + "SSL {\ncertificate /run/client.pem\nkey /run/client.pem\n}\n"
	for i, check := range oracleChecks { // with alpha, a server is in service only if it has passed
		conf += fmt.Sprintf("virtual_server %s %d {\nprotocol TCP\nalpha\ndelay_loop 1\nconnect_timeout 2\nretry 1\ndelay_before_retry 0.2\nvirtualhost shop.example.org\n"+
			"real_server 10.9.0.21 80 {\nweight 10\n%s\n}\nreal_server 10.9.0.22 80 {\n}\n}\n", oracleVIP, 1000+i, check.conf)
	}
	o := newOracle(t, conf)
	var servers []*flippedServer
	for _, side := range o.sides() {
		s := newFlippedServer(side.lab)
		servers = append(servers, s)
		for _, h := range side.hosts {
			side.net().Address(h.ns, "eth0", h.address+"0/24")
			h.write("/run/client.pem", s.certificate)
			h.write("/run/check", "#!/bin/sh\n[ \"$1,$2\" = '10.9.0.21,two words' ] && [ ! -e /run/off ]\n")
			h.write("/run/weigh", "#!/bin/sh\n[ ! -e /run/off ] || exit 49\n")
		}
	}
	o.start()
	for _, state := range []int{0, 1, 0} {
		for _, s := range servers {
			s.set(state == 0)
		}
		o.on(0, []string{"rm -f /run/off", "touch /run/off"}[state])
		for _, side := range o.sides() {
			side.await(fmt.Sprintf("weights of state %d with %s", state, side.program), func() error { return side.hosts[0].hasWeights(state) })
		}
	}

	// A director that loses its source address blames itself, even if it can still bind to the address.
	h := o.agents.hosts[0]
	o.agents.net().Sysctl(h.ns, "net.ipv4.ip_nonlocal_bind=1")
	o.agents.runIn(h.ns, "ip", "address", "del", "10.9.0.110/24", "dev", "eth0")
	o.agents.await("the fault", func() error {
		out, _ := h.try(`"$IPVS_HA_BIN" status`)
		return unless(strings.Contains(out, "lacks the address 10.9.0.110"), "status:\n%s", out)
	})
	for end := time.Now().Add(2 * time.Second); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		must(t, h.hasWeights(0))
	}
}

// hasWeights returns an error unless the checked server has the weights of that state in the host's kernel.
func (h *oracleHost) hasWeights(state int) error {
	weights := map[string]string{}
	for line := range strings.Lines(h.ipvsadm("-Sn")) {
		if f := strings.Fields(line); len(f) > 7 && f[4] == "10.9.0.21:80" {
			weights[f[2]] = f[7]
		}
	}
	var wrong []string
	for i, check := range oracleChecks {
		got, want := cmp.Or(weights[fmt.Sprintf("%s:%d", oracleVIP, 1000+i)], "0"), cmp.Or(check.weights[state], []string{"10", "0"}[state])
		if got != want {
			wrong = append(wrong, fmt.Sprintf("%s: weight %s, want %s", check.name, got, want))
		}
	}
	return unless(len(wrong) == 0, "%s", strings.Join(wrong, "; "))
}

// A flippedServer answers all oracleChecks. While it is down, most of its programs still answer, but wrongly.
type flippedServer struct {
	lab         *lab
	ns          string
	certificate string // with its key, in PEM
	down        atomic.Bool
	ports       []io.Closer // open only while it is up
}

func newFlippedServer(l *lab) *flippedServer {
	s := &flippedServer{lab: l, ns: l.prefix + "s1"}
	l.host(s.ns, "10.9.0.21")
	l.net().Address(s.ns, "eth0", "10.9.0.23/24")
	l.runIn(s.ns, "nft", "add table ip own; add chain ip own in { type filter hook input priority 0; }; add rule ip own in ip daddr 10.9.0.23 ip saddr != { 10.9.0.110, 10.9.0.120 } drop")
	l.net().Sysctl(s.ns, "net.ipv4.icmp_ratelimit=0")
	s.serveWeb()
	go s.serveMail(s.listen(":25"), func() bool { return true })
	go s.serveMail(s.listen(":587"), func() bool { return !s.down.Load() })
	go answerDatagrams(s.listenUDP("10.9.0.23:53"), func(data []byte) []byte {
		var query, answer dns.Msg
		if query.Unpack(data) != nil || len(query.Question) != 1 {
			return nil
		}
		answer.SetReply(&query)
		if q := query.Question[0]; s.down.Load() || q.Qtype != dns.TypeMX || q.Name != "example.org." {
			answer.Rcode = dns.RcodeServerFailure
		}
		data, _ = answer.Pack()
		return data
	})
	go answerDatagrams(s.listenUDP("10.9.0.21:85"), func(data []byte) []byte { return append(data, s.word()...) })
	s.set(true)
	return s
}

func (s *flippedServer) word() string {
	if s.down.Load() {
		return "down"
	}
	return "up"
}

func (s *flippedServer) set(up bool) {
	s.down.Store(!up)
	for _, port := range s.ports {
		_ = port.Close()
	}
	s.ports = nil
	if !up {
		s.lab.net().Sysctl(s.ns, "net.ipv4.icmp_echo_ignore_all=1")
		return
	}
	s.lab.net().Sysctl(s.ns, "net.ipv4.icmp_echo_ignore_all=0")
	tcp := s.listen(":81")
	go s.serveMail(tcp, func() bool { return false }) // somebody has to accept the connections
	s.ports = []io.Closer{tcp, s.listenUDP("10.9.0.21:84")}
}

func (s *flippedServer) serveWeb() {
	page := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "shop.example.org" || r.TLS != nil && r.TLS.ServerName != r.Host || r.URL.Path == "/status" && s.down.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_, _ = io.WriteString(w, s.word())
	})
	quiet := log.New(io.Discard, "", 0)
	plain := &httptest.Server{Listener: s.listen(":82"), Config: &http.Server{Handler: page, ErrorLog: quiet}}
	plain.Start()
	secure := &httptest.Server{Listener: s.listen(":83"), Config: &http.Server{Handler: page, ErrorLog: quiet}}
	certificate, file := selfSigned(s.lab.t, "any")
	s.certificate = file
	secure.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, Certificates: []tls.Certificate{certificate}}
	secure.StartTLS()
}

func (s *flippedServer) serveMail(listener net.Listener, ready func() bool) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			if !ready() {
				fmt.Fprint(conn, "421 closed\r\n")
				return
			}
			fmt.Fprint(conn, "220 ready\r\n")
			for lines := bufio.NewScanner(conn); lines.Scan() && lines.Text() != "QUIT"; {
				fmt.Fprint(conn, "250 ok\r\n")
			}
			fmt.Fprint(conn, "221 bye\r\n")
		}()
	}
}

func answerDatagrams(conn net.PacketConn, answer func([]byte) []byte) {
	for buffer := make([]byte, 512); ; {
		n, from, err := conn.ReadFrom(buffer)
		if err != nil {
			return
		}
		_, _ = conn.WriteTo(answer(buffer[:n]), from)
	}
}

func (s *flippedServer) listen(address string) net.Listener {
	return netlab.Open(s.lab.net(), s.ns, func() (net.Listener, error) { return net.Listen("tcp4", address) })
}

func (s *flippedServer) listenUDP(address string) net.PacketConn {
	return netlab.Open(s.lab.net(), s.ns, func() (net.PacketConn, error) { return net.ListenPacket("udp4", address) })
}
