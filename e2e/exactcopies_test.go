package e2e_test

import (
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// markedTable has two services with the same server, for two ports of one VIP.
const markedTable = warmTable + `
  - service: fwmark://3
    scheduler: rr
    destinations: [{address: "10.9.0.21:0", forward: droute}]
  - service: fwmark://7
    scheduler: rr
    destinations: [{address: "10.9.0.21:0", forward: tunnel}]
`

const mark3, mark7 = "10.9.0.100:83", "10.9.0.100:87"

// startMarked is startWarm with markedTable.
func startMarked(t *testing.T, options ...option) *lab {
	w := startWarm(t, options...)
	w.serveOn(w.prefix+"r21", "83")
	w.serveOn(w.prefix+"r21", "87")
	const rules = "tcp dport 83 meta mark set 3; tcp dport 87 meta mark set 7;"
	for _, n := range []*node{w.d1, w.d2} {
		w.runIn(n.ns, "nft", "table ip marks { chain in { type filter hook prerouting priority -150; "+rules+
			" }; chain out { type route hook output priority -150; "+rules+" }; }")
	}
	w.d1.mustApply(markedTable, "apply", "-f", "-")
	return w
}

// awaitKnows waits until the row of n in status sync has the words, and --check complains only of unlike copies.
func (n *node) awaitKnows(words ...string) {
	n.lab.t.Helper()
	n.lab.awaitWithin(comparing, fmt.Sprintf("%q in status sync", words), func() error {
		out, _ := n.ha("status", "sync")
		_, row, _ := strings.Cut(out, "\n"+n.name+" ")
		row, _, _ = strings.Cut(row, "\n")
		for _, word := range words {
			if !strings.Contains(row, word) {
				return fmt.Errorf("%s", out)
			}
		}
		if check, code := n.ha("status", "sync", "--check"); (code != 0) != strings.Contains(row, "unlike") {
			return fmt.Errorf("--check exits with %d: %s", code, check)
		}
		n.lab.t.Logf("\n%s", out)
		return nil
	})
}

// awaitStaleRemoved gives the standby n a copy that the active director lacks, and waits until the comparisons have
// removed it. They have then had the time to remove any other entry.
func (n *node) awaitStaleRemoved() {
	n.lab.t.Helper()
	at := netip.MustParseAddrPort
	r := record{at("10.8.255.1:1"), heldServices[0], at("10.9.0.21:80"), toldRoute, 900}
	has := func(want bool) func() error {
		return func() error {
			_, ok := n.entries()[fmt.Sprintf("TCP %s %s", r.client, r.virtual)]
			return unless(ok == want, "the kernel has it: %t", ok)
		}
	}
	n.ipvsadm("--stop-daemon", "backup") // tell starts its own, and the agent then restores this one
	n.tell([]record{r}, has(true))
	n.lab.awaitWithin(comparing, "removal of a stale copy", has(false))
}

// TestOwnClients: the idle connections of a standby's programs last, also after it has been active.
func TestOwnClients(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	w := startMarked(t)
	w.d2.start()
	w.awaitVoters(w.d1, "d1", "d2", "w1")
	w.awaitWarm(w.d2)

	// A masq server answers a director's VIP network through the active one.
	for _, server := range []string{"n21", "n22"} {
		w.run("ip", "-n", w.prefix+server, "route", "add", w.d2.address, "via", strings.Replace(w.d2.address, "10.9.", "10.1.", 1))
		last := strings.TrimPrefix(w.d2.address, "10.9.0.")
		w.run("ip", "-n", w.prefix+server, "route", "add", "fd09::"+last, "via", "fd01::"+last)
	}
	var own []session
	open := func(ns, to string) {
		own = append(own, w.open(ns, to))
	}
	for _, to := range heldServices {
		open(w.d2.ns, to.String())
	}
	open(w.d2.ns, persistentService)
	open(w.d2.ns, mark3)
	before := w.d2.entries()
	check := func(when string) {
		w.d2.awaitStaleRemoved()
		now := w.d2.entries()
		for key, server := range before {
			if !strings.Contains(key, " 127.") && now[key] != server {
				t.Errorf("%s: %s leads to %q, want %s", when, key, now[key], server)
			}
		}
		if lost, why := dead(own); len(lost) > 0 {
			t.Fatalf("%s: %v", when, why)
		}
	}
	check("as a standby")
	for _, to := range []*node{w.d2, w.d1} {
		w.awaitWarm(to)
		w.d1.mustHA("transfer", to.name)
		w.awaitVIP(to)
	}
	check("as the former owner")
}

// TestCopiedMarks: a new standby gives each connection its original's service, or does not say all.
func TestCopiedMarks(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	for reader, knows := range map[string]string{"auto": "all 3,", "proc": "3 (2 guessed),"} {
		t.Run(reader, func(t *testing.T) {
			w := startMarked(t, withKey("sync.reader", reader))
			kept := []session{w.open(w.client, mark7)}
			w.open(w.client, mark3)
			w.open(w.client, "10.9.0.101:80")
			time.Sleep(mature) // the master daemon reports younger sessions itself
			w.d2.start()
			w.awaitVoters(w.d1, "d1", "d2", "w1")
			w.d2.awaitKnows(knows, map[string]string{"auto": "bpf", "proc": "proc"}[reader])
			if reader == "proc" {
				if out, _ := w.d2.ha("status", "sync"); !strings.Contains(out, "sync.reader is proc") {
					t.Errorf("no reason for the reader:\n%s", out)
				}
				return
			}
			if counts := w.d2.assigned(); counts["3 10.9.0.21:0"] != 1 || counts["7 10.9.0.21:0"] != 1 {
				t.Errorf("connections by service: %v", counts)
			}
			w.d1.kill(syscall.SIGKILL)
			w.awaitVIP(w.d2)
			w.d2.ipvsadm("-d", "-f", "3", "-r", "10.9.0.21:0")
			if lost, why := dead(kept); len(lost) > 0 {
				t.Error(why)
			}
		})
	}
}

// TestCopiedMethods: a new standby does not say all while a connection is older than a change of its forwarding method.
func TestCopiedMethods(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	for reader, knows := range map[string]string{"auto": "(1 unlike)", "proc": "(1 guessed)"} {
		t.Run(reader, func(t *testing.T) {
			fullUnless(t, reader == "auto") // TestCopiedMarks has the guesses of proc
			w := startWarm(t, withKey("sync.reader", reader))
			older := w.open(w.client, heldServices[0].String())
			w.d1.mustApply(strings.ReplaceAll(warmTable, `:80", forward: droute`, `:80", forward: tunnel`), "apply", "-f", "-")
			time.Sleep(mature)
			w.d2.start()
			w.awaitVoters(w.d1, "d1", "d2", "w1")
			w.d2.awaitKnows(knows)
			older.Close()
			w.d2.awaitKnows("all")
		})
	}
}
