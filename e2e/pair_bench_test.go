package e2e_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/lab"
)

const (
	firewalled event = "firewall on the cluster port and VRRP"
	oneWayLoss event = "owner to standby lost"

	// duelFault is how long each fault lasts. keepalived takes over after 3.6 s at most.
	duelFault = 4200 * time.Millisecond
)

// duellist is a pair of directors of either system, with a gateway.
type duellist struct {
	*lab
	title  string
	client string

	// The current run.
	come   *newcomers
	struck time.Time
	mend   func()

	rounds map[event][]outcome // only gap and overlap, which includes the repair
}

// BenchmarkPair compares a pair with two keepalived pairs, of which one has tuned timers. They suffer each fault at
// the same time, so that other load on the machine hits all alike. It prints tables for docs/benchmarks.md,
// and fails if the pair has two owners. Its aim is a quarter of keepalived's gap after the loss of a host.
func BenchmarkPair(b *testing.B) {
	n := runs(b)
	netlab.Hurry(b, -20) // a delayed probe would look like a gap
	b.ReportMetric(0, "ns/op")
	p := newLab(b, aPair, onlyVIPs(pairVIP), echoing)
	ours, theirs := newDuellist("ipvs-ha", p), keepalivedDuellist(b, "1")
	all := []*duellist{theirs, keepalivedDuellist(b, "0.1"), ours}
	var idles string
	for _, d := range all {
		shares := idleShares(d.lab)
		idles += fmt.Sprintf("| %s | %.2f %% | %.2f %% |\n", d.title, shares[0], shares[1])
	}
	events := []event{sigterm, hostLoss, kill9, sigstop, firewalled, oneWayLoss}
	defer printDuel(b, events, idles, all...)
	for _, what := range events {
		for i := range n {
			for _, d := range slices.Backward(all) { // ours may take long
				d.prepare()
			}
			if what == hostLoss { // keepalived's gap depends on the time since its last advertisement
				time.Sleep(time.Duration(i) * time.Second / time.Duration(n))
			}
			for _, d := range all {
				d.begin(what)
			}
			time.Sleep(duelFault)
			endDuel(what, all...)
		}
		if runs := ours.twoOwners(what); runs > 0 {
			b.Errorf("%s: the pair had two owners in %d runs", what, runs)
		}
	}
	gap, _ := gapsOf(ours.rounds[hostLoss])
	if limit, _ := gapsOf(theirs.rounds[hostLoss]); gap > limit/4 {
		missed(b, "%s: the median gap is %v, more than a quarter of keepalived's %v", hostLoss, gap, limit)
	}
}

// keepalivedDuellist starts a keepalived pair that advertises at this interval, in seconds.
func keepalivedDuellist(b *testing.B, interval string) *duellist {
	return newDuellist("keepalived, "+interval+" s", newLab(b, advertising(interval), withoutServices, routed, echoing))
}

func newDuellist(title string, l *lab) *duellist {
	d := &duellist{lab: l, title: title, client: l.prefix + "c2", rounds: map[event][]outcome{}}
	l.host(d.client, "10.9.0.51")
	l.start()
	return d
}

// prepare starts the probe and the client.
func (d *duellist) prepare() {
	p := d.lab
	p.awaitShortLease()
	p.runIn(d.client, "ip", "neighbour", "flush", "all") // no run pays for the one before
	p.probe = p.newProbe(pairVIP)
	d.come = p.newcomers(d.client, newcomerInterval, netip.MustParseAddrPort(pairVIP+":80"))
	p.awaitServing(d.owner())
	d.come.awaitServed(p, time.Now())
}

func (d *duellist) begin(what event) {
	p, a := d.lab, d.owner()
	d.struck = time.Now()
	switch what {
	case firewalled:
		d.mend = p.firewall()
	case oneWayLoss:
		d.mend = ownerUnheard(p, a, p.others(a)[0])
	default:
		d.strike(what, a)
		d.mend = func() { d.heal(what, a) }
	}
}

// endDuel ends the fault, and records the results.
func endDuel(what event, all ...*duellist) {
	rounds := make([]outcome, len(all))
	for i, d := range all {
		served := d.come.awaitServed(d.lab, time.Now())
		rounds[i].gap, _ = d.come.gap(d.struck, served)
		d.mend()
	}
	for i, d := range all {
		d.come.close()
		d.awaitWhole()
		probe := d.lab.probe
		probe.Close()
		_, rounds[i].overlap = probe.moves()
		d.rounds[what] = append(d.rounds[what], rounds[i])
	}
}

// twoOwners returns the number of runs with two owners.
func (d *duellist) twoOwners(what event) (runs int) {
	for _, r := range d.rounds[what] {
		if r.overlap > 0 {
			runs++
		}
	}
	return runs
}

func printDuel(b *testing.B, events []event, idles string, all ...*duellist) {
	var rows strings.Builder
	for _, what := range events {
		for _, d := range all {
			if runs := len(d.rounds[what]); runs > 0 {
				median, worst := gapsOf(d.rounds[what])
				fmt.Fprintf(&rows, "| %s | %s | %d | %d ms | %d ms | %d |\n", what, d.title, runs, median.Milliseconds(), worst.Milliseconds(), d.twoOwners(what))
			}
		}
	}
	printHeading(b)
	fmt.Printf("| fault | system | runs | gap: median | worst | runs with two owners |\n|---|---|---|---|---|---|\n%s\n", &rows)
	fmt.Printf("| idle | active | standby |\n|---|---|---|\n%s\n", idles)
}
