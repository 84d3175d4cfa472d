package e2e_test

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// A notifyOracle compares which scripts ran on both sides, and which lines the FIFOs got.
type notifyOracle struct {
	*oracle
	ordered bool // compare the order too
}

// newNotifyOracle gives each host the script /run/say, which records its arguments, and /run/follow, which records
// a FIFO. Another reader records the FIFO /run/fifo.
func newNotifyOracle(t *testing.T, conf string, ordered bool) notifyOracle {
	o := newOracle(t, conf)
	for _, h := range o.all() {
		h.write("/run/say", "#!/bin/sh\nline=$$; for word; do line=\"$line <$word>\"; done; echo \"$line\" >>/run/said\n")
		h.write("/run/follow", "#!/bin/sh\nexec cat \"$2\" >>\"$1\"\n")
		h.write("/run/check", "#!/bin/sh\n! test -e /run/off\n")
		h.sh("mkfifo /run/fifo; cat 0<>/run/fifo >>/run/lines &")
	}
	return notifyOracle{o, ordered}
}

// heard returns what a host has recorded in a file.
func (o notifyOracle) heard(h *oracleHost, file string) []string {
	lines := strings.FieldsFunc(h.read(file), func(r rune) bool { return r == '\n' || r == 0 })
	if file == "/run/said" { // keepalived does not wait for scripts, but their process ids tell the order of their starts
		pid := func(line string) int { n, _ := strconv.Atoi(strings.Fields(line)[0]); return n }
		slices.SortFunc(lines, func(a, b string) int { return cmp.Compare(pid(a), pid(b)) })
		for i := range lines {
			_, lines[i], _ = strings.Cut(lines[i], " ")
		}
	}
	if !o.ordered {
		slices.Sort(lines)
	}
	return lines
}

// agree waits until host i has recorded that many scripts and FIFO lines on both sides, and the same. Then it forgets them.
func (o notifyOracle) agree(what string, i, scripts, lines int) {
	o.t.Helper()
	o.agents.await(fmt.Sprintf("agreement of lb%d on %s", i+1, what), func() error {
		for file, count := range map[string]int{"/run/said": scripts, "/run/lines": lines} {
			want, got := o.heard(o.keepalived.hosts[i], file), o.heard(o.agents.hosts[i], file)
			if len(want) != count || !slices.Equal(got, want) {
				return fmt.Errorf("want %d lines in %s\nkeepalived: %q\nipvs-ha:    %q", count, file, want, got)
			}
		}
		return nil
	})
	o.on(i, ": >/run/said; : >/run/lines")
}

func TestOracleNotify(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	const (
		globals = "global_defs {\nvrrp_notify_fifo /run/fifo\nnotify_fifo /run/both\nnotify_fifo_script \"/run/follow /run/followed\"\n}\nvrrp_script s {\nscript /run/check\n}\n"
		tracks  = "\nnopreempt\ntrack_script {\ns\n}\n"
		each    = "notify_master \"/run/say up 'two words'\"\nnotify_backup \"/run/say down\"\nnotify_fault \"/run/say fault\"\nnotify_stop \"/run/say stop\"\n"
	)
	second := strings.NewReplacer("VI_1", "VI_2", "51", "52", oracleVIP, "10.9.0.101").Replace(oracleInstance("nopreempt\nnotify \"/run/say second\""))
	for _, tt := range []struct {
		name, conf                  string
		master, backup, fault, stop int // scripts
		lines                       int
	}{
		{"notify beside each state", oracleInstance("notify \"/run/say any\"\n" + each + tracks), 2, 2, 2, 2, 1},
		{"only backup and stop", oracleInstance("notify_backup \"/run/say down\"\nnotify_stop \"/run/say stop\"" + tracks), 0, 1, 0, 1, 1},
		{"sync group", "vrrp_sync_group G {\ngroup {\nVI_1\nVI_2\n}\nnotify \"/run/say group\"\n" + each + "}\n" + oracleInstance(each+tracks) + second, 4, 4, 4, 4, 3},
	} {
		t.Run(tt.name, func(t *testing.T) {
			alongside(t)
			o := newNotifyOracle(t, globals+tt.conf, tt.lines == 1) // in a group, the first instance is the one that has noticed
			o.start()
			// Which agent is active first is chance, so lb2's start is compared when it restarts.
			for _, side := range o.sides() {
				for i, state := range []string{"MASTER", "BACKUP"} {
					side.await(state+" in the FIFOs", func() error {
						for _, file := range []string{"/run/lines", "/run/followed"} {
							text := side.hosts[i].read(file)
							lines := strings.Split(text, "\n")
							if strings.Count(strings.Join(lines[max(0, len(lines)-1-tt.lines):], " "), state) != tt.lines {
								return fmt.Errorf("%s with %s: %q", file, side.program, text)
							}
						}
						return nil
					})
				}
			}
			o.stays(0, 2*time.Second) // for the scripts of the start
			for i := range 2 {
				o.on(i, ": >/run/said; : >/run/lines; : >/run/followed")
			}

			o.on(0, "touch /run/off")
			o.agree("a fault of the owner", 0, tt.fault, tt.lines)
			o.agree("a takeover", 1, tt.master, tt.lines)
			o.on(0, "rm /run/off")
			o.agree("the end of the fault", 0, tt.backup, tt.lines)
			o.agents.await("the lines in the script of the FIFO", func() error {
				want, got := o.heard(o.keepalived.hosts[0], "/run/followed"), o.heard(o.agents.hosts[0], "/run/followed")
				return unless(len(want) == 2*tt.lines && slices.Equal(got, want), "%q, with keepalived %q", got, want)
			})
			for _, h := range o.both(1) {
				h.stop()
			}
			o.agree("a stop of the owner", 1, tt.stop, tt.lines)
			o.agree("a second takeover", 0, tt.master, tt.lines)
			o.keepalived.hosts[1].startKeepalived()
			o.agents.hosts[1].startAgent()
			o.agree("a start", 1, tt.backup, tt.lines)
			o.on(1, "touch /run/off")
			o.agree("a fault of the standby", 1, tt.fault, tt.lines)
			for _, h := range o.both(1) {
				h.stop()
			}
			o.agree("a stop with a fault", 1, tt.stop, tt.lines)
			o.agree("nothing", 0, 0, 0)
		})
	}
}

// TestOracleServerScripts has a server that fails and returns, on port 81, and one that never answers.
func TestOracleServerScripts(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	conf := "global_defs {\nlvs_notify_fifo /run/fifo\n}\n" + oracleInstance("")
	service := func(port int, settings string, servers ...int) (text string) {
		for _, p := range servers {
			text += fmt.Sprintf("real_server 10.9.0.21 %d {\nnotify_up \"/run/say %d %[1]d up\"\nnotify_down \"/run/say %[2]d %[1]d down\"\nTCP_CHECK {\n}\n}\n", p, port)
		}
		return fmt.Sprintf("virtual_server %s %d {\nprotocol TCP\ndelay_loop 1\nretry 0\n%s\nquorum_up \"/run/say %[2]d up\"\nquorum_down \"/run/say %[2]d down\"\n%[4]s}\n", oracleVIP, port, settings, text)
	}
	for _, tt := range []struct {
		name, conf        string
		start, flip, stop int
	}{
		{"alpha and omega", service(1001, "alpha\nomega", 81, 82) + service(1002, "alpha\nomega", 82), 4, 2, 3},
		{"neither", service(1001, "", 81, 82), 2, 2, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			o := newNotifyOracle(t, conf+tt.conf, false)
			var stops []func()
			listen := func() {
				for _, side := range o.sides() {
					stops = append(stops, side.announce(side.prefix+"s1", 81, "up"))
				}
			}
			agree := func(what string, count int) {
				o.agree(what, 0, count, count)
				o.agree(what, 1, count, count)
			}
			for _, side := range o.sides() {
				side.host(side.prefix+"s1", "10.9.0.21")
			}
			listen()
			o.start()
			agree("the start", tt.start)
			for _, stop := range stops {
				stop()
			}
			agree("a failure", tt.flip)
			listen()
			agree("its end", tt.flip)
			for i := 1; i >= 0; i-- {
				for _, h := range o.both(i) {
					h.stop()
				}
			}
			agree("the stop", tt.stop)
		})
	}
}
