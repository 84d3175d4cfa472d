package ipvsadm_test

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/ipvsadm"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// model carries out commands on a table, as the command line of this project does.
type model struct{ table ipvs.Table }

// run returns the message and the exit status.
func (m *model) run(args []string) (errOut string, status int) {
	fail := func(err error) (string, int) {
		var e *ipvsadm.Error
		if errors.As(err, &e) {
			return e.Text + "\n", e.Status
		}
		return err.Error(), ipvsadm.StatusRefused
	}
	c, err := ipvsadm.Parse(args, ipvsadm.SystemNames(context.Background()))
	if err != nil {
		return fail(err)
	}
	change, err := c.Change(m.table.Service(c.Service.Key))
	if err != nil {
		return fail(err)
	}
	next, err := m.table.Apply(change)
	if err != nil {
		return fail(err)
	}
	m.table = next
	return "", 0
}

// TestRealRefusals checks the messages and exit statuses that scripts may depend on.
func TestRealRefusals(t *testing.T) {
	c := dial(t)
	service := ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.0.0.7:80")), Destinations: []ipvs.Destination{
		{Addr: netip.MustParseAddrPort("10.1.0.1:80"), Forward: ipvs.DRoute, Weight: 1},
	}}
	load(t, c, ipvs.TableOf(service.Normalize()))
	for line := range strings.Lines(refusals) {
		args := strings.Fields(line)
		m := model{ipvs.TableOf(service)}
		errOut, status := m.run(args)
		_, wantErr, want := real(t, args...)
		wantErr = strings.Replace(wantErr, "-6 must follow -f", "-6 used before -f", 1) // Debian 13's ipvsadm words it anew
		if want == 0 || errOut != wantErr || status != want {
			t.Errorf("ipvsadm %q: exit %d, %q, want %d, %q", args, status, errOut, want, wantErr)
		}
	}
}

const refusals = `-A
-A -D
-A -t 10.0.0.1:80 -D
-x
--frob
-A --frob
-A -t
-A -t 10.0.0.1:80 -w
-A -t 10.0.0.1:80 --list=5
-A -t 10.0.0.1:80 -ns
-A -t 10.0.0.1:80 -t 10.0.0.1:80
-A -t 10.0.0.4:80 -p 10 foo
-A -t 10.0.0.4:80 -p 2678401
-A -t 10.0.0.4:80 -p=0
-A -t 10.0.0.7:80
-A -t 10.0.0.9:80 -s nosuch
-E -t 10.0.0.8:80
-D -t 10.0.0.8:80
-D -t 10.0.0.7:80 -r 10.1.0.1
-a -t 10.0.0.7:80
-a -t 10.0.0.8:80 -r 10.1.0.1
-a -t 10.0.0.7:80 -r 10.1.0.1
-a -t 10.0.0.7:80 -r 10.1.0.1:8080
-e -t 10.0.0.7:80 -r 10.1.0.2
-d -t 10.0.0.7:80 -r 10.1.0.2
-d -t 10.0.0.7:80 -r 10.1.0.1:8080
-d -t 10.0.0.8:80 -r 10.1.0.2
-a -t 10.0.0.7:80 -r 10.1.0.3 -m -g
-a -t 10.0.0.7:80 -r 10.1.0.3 -w -1
-a -t 10.0.0.7:80 -r 10.1.0.3 -x 2147483648
-a -t 10.0.0.7:80 -r 10.1.0.3 -y many
-L foo
-Ln -c --stats
-Ln --timeout --persistent-conn
-L --daemon --timeout
-L -c -t 10.0.0.7:80
-Ln --nosort --nosort
-Ln -- foo
-- -L
-L -
-LZ
-list
--set 1 2
--set 1 2 3 4
--set 1 2 x
--set 1 2 2678401
-C -n
-S -c
-A -f 0
-A -f -1
-A -f 4294967296
-A -f 5 -6 -M 129
-A -6 -f 5
-A -t 10.0.0.1
-A -t 10.0.0.77:80 -o
-A -u 10.0.0.1:99 -b sh-port
-A -u 10.0.0.1:99 -b bad
-A -u 10.0.0.1:99 -s mh -b mh-port,sh-port
-A -t 80
-A -t 10.0.0.1:nosuch
-A -t 10.0.0.1:65536
-A -t [::1]
-a -t 10.0.0.7:80 -r ::1
-a -t 10.0.0.7:80 -r 10.1.0.5 -m --tun-type gue
-a -t 10.0.0.7:80 -r 10.1.0.5 -i --tun-type vxlan
-a -t 10.0.0.7:80 -r 10.1.0.5 -i --tun-type gue
-a -t 10.0.0.7:80 -r 10.1.0.5 -i --tun-type gue --tun-port 0
-a -t 10.0.0.7:80 -r 10.1.0.5 -i --tun-type gre --tun-port 5
-a -t 10.0.0.7:80 -r 10.1.0.5 -i --tun-type gre --tun-remcsum
-a -t 10.0.0.7:80 -r 10.1.0.5 -i --tun-type gue --tun-port 5 --tun-csum --tun-nocsum
-a -t 10.0.0.7:80 -r 10.1.0.5 -i --tun-csum
--start-daemon foo
--stop-daemon foo
--start-daemon
--start-daemon master --syncid 256
--start-daemon master --mcast-ttl 0
--start-daemon master --mcast-port 0
--start-daemon master --sync-maxlen 65508
--start-daemon master --mcast-group 10.0.0.1
--start-daemon master --mcast-group fe80::1
--start-daemon master -n
--stop-daemon master --mcast-ttl 1
`

// TestRealChanges gives random commands to both, and compares every exit status and the final tables.
func TestRealChanges(t *testing.T) {
	c := dial(t)
	unsynced, err := ipvs.Document{Sync: &ipvs.Sync{Disabled: true}}.Table()
	if err != nil {
		t.Fatal(err)
	}
	m := model{unsynced}
	done := 0
	for seed := range 150 {
		args := commands.Example(seed)
		errOut, status := m.run(args)
		_, wantErr, want := real(t, args...)
		if status != want || status == ipvsadm.StatusUsage && errOut != wantErr {
			t.Errorf("ipvsadm %q: exit %d, %q, want %d, %q", args, status, errOut, want, wantErr)
		}
		if want == 0 {
			done++
		}
	}
	have, err := c.Table(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if done < 30 || have.Len() == 0 {
		t.Errorf("%d commands succeeded, and left %d services", done, have.Len())
	}
	var got, want strings.Builder
	if err := errors.Join(ipvsadm.Write(&want, have), ipvsadm.Write(&got, m.table)); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want.String(), got.String()); diff != "" {
		t.Errorf("(-kernel +model)\n%s", diff)
	}
}

// commands generates changes of a few services.
var commands = rapid.Custom(func(t *rapid.T) []string {
	pick := func(from ...string) []string { return strings.Fields(rapid.SampledFrom(from).Draw(t, "option")) }
	verb := rapid.SampledFrom([]string{"-A", "--add-service", "-E", "-D", "-a", "-a", "--add-server", "-a", "-e", "-d"}).Draw(t, "verb")
	args := append([]string{verb}, pick("-t 10.9.0.1:80", "--tcp-service=10.9.0.1:80", "-u 10.9.0.1:53", "-f 7", "-f 7 -6", "--tcp-service [2001:db8::1]:80", "-t10.9.0.2:0")...)
	switch verb {
	case "-A", "--add-service", "-E":
		args = append(args, pick("", "", "-s rr", "--scheduler mh -b mh-port", "-ssh -b flag-1,flag-3", "-b flag-2")...)
		args = append(args, pick("", "-p", "-p 60", "--persistent=5", "-p9 -M 255.255.0.0", "-p 2678400", "-p --pe sip")...)
		args = append(args, pick("", "", "-o")...)
	case "-D":
	default:
		args = append(args, pick("-r 10.9.1.1", "--real-server 10.9.1.2:8080", "-r [2001:db8::7]:80", "-r 2001:db8::7")...)
		if verb != "-d" {
			args = append(args, pick("", "-g", "-m", "--masquerading", "-i", "-i --tun-type gue --tun-port 6080", "--ipip --tun-type gre --tun-csum")...)
			args = append(args, pick("", "-w 0", "--weight 7 -x 9", "-x 100 -y 50")...)
		}
	}
	return args
})
