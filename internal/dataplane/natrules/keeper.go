package natrules

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/sysctlnote"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/natsets"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// interval is the time between checks, and so between attempts after a failure.
const interval = time.Second

// Config configures a Keeper.
type Config struct {
	DataDir string // for the notes of the sysctls
	Sysctls bool   // the Keeper may change them
	Logger  *slog.Logger

	// Evictable returns the number of conntrack entries that count as room. Enlarged is told why the table has grown. Both must
	// be quick, and may be nil.
	Evictable func() int
	Enlarged  func(cause string)

	// Share returns this member's UDP ports. Settled returns the addresses of UDP services with SNAT that this host has owned
	// for SettleTime. Both must be quick, and may be nil.
	Share   func() Share
	Settled func() []netip.Addr

	Due notify.Ping // becomes Keeper.Due, so that others can ask for a check; nil = a new one
}

// A Keeper maintains the rules and sysctls in the network namespace of the calling thread, for one goroutine: the converge
// loop. It implements reconcile.Rules.
type Keeper struct {
	cfg   Config
	notes sysctlnote.Notes
	count func() (entries, limit int, err error) // of conntrack

	rules    writer
	anchor   anchor
	timeouts ipvs.Timeouts
	used     bool      // this process has wanted rules, and has not yet undone all of it
	trimmed  bool      // since the table has changed
	refusing time.Time // when new connections were last refused; zero: they are not
	flooded  bool      // the kernel has just dropped some beyond the allowance
	outgrown bool      // conntrack has been crowded at its own size, and stays large while the table has SNAT
	growth   growth    // of conntrack's buckets, while its limit is raised

	due       notify.Ping
	timer     *time.Timer // nil while nothing needs a check
	stopWatch func()

	rulesErr, anchorErr, entriesErr, restoreErr error
	lacking                                     tuning
}

// New returns a Keeper. It does not touch the host.
func New(c Config) *Keeper {
	if c.Evictable == nil {
		c.Evictable = func() int { return 0 }
	}
	if c.Share == nil {
		c.Share = func() Share { return Share{} }
	}
	if c.Settled == nil {
		c.Settled = func() []netip.Addr { return nil }
	}
	if c.Due == nil {
		c.Due = notify.NewPing()
	}
	if c.Enlarged == nil {
		c.Enlarged = func(string) {}
	}

	return &Keeper{
		cfg: c, notes: sysctlnote.Notes{Sysctls: hostSysctls{}, Dir: c.DataDir}, count: conntrack.Count, due: c.Due,
		rules: writer{exempt: natsets.Tally{Limit: maxExempt, Exemptions: true}},
	}
}

func (k *Keeper) needsRules() bool {
	return k.rules.table.UsesSNAT() || k.rules.table.UsesPortLists() || k.rules.exempt.Demand() > 0
}

// Extend adds what the operator's table t needs, with these timeouts of IPVS. What earlier tables needed stays until Trim,
// except for the rules of an earlier process.
func (k *Keeper) Extend(t ipvs.Table, timeouts ipvs.Timeouts) {
	if found := k.rules.noticeFirewalld(t); !found && t.Same(k.rules.table) && timeouts == k.timeouts {
		return
	}
	retune := t.UsesSNAT() != k.rules.table.UsesSNAT() || t.UsesSNATPool() != k.rules.table.UsesSNATPool() || timeouts != k.timeouts
	beginsSNAT := t.UsesSNAT() && !k.rules.table.UsesSNAT()
	k.rules.follow(t)
	k.outgrown = k.outgrown && t.UsesSNAT()
	k.timeouts, k.trimmed = timeouts, k.trimmed && !k.used && !k.needsRules()
	if !k.needsRules() {
		k.rulesErr, k.lacking, k.growth = nil, tuning{}, growth{}
		return
	}
	k.watch()
	k.rulesErr = k.write(false)
	if retune {
		if changed := k.tune(); len(changed) > 0 {
			k.cfg.Logger.Info("set sysctls for snat", "sysctls", changed)
		}
	}
	if beginsSNAT && k.rulesErr == nil {
		k.entriesErr = k.keepRoom() // IPVS gets the services before the first check
	}
}

// write gives the kernel the rules for the table and for this host's UDP ports. With trim, it takes away the rest.
func (k *Keeper) write(trim bool) error {
	var settled []netip.Addr
	if k.rules.table.UsesSNAT() {
		settled = k.cfg.Settled()
	}

	k.rules.settle(settled)
	k.rules.takeShare(k.cfg.Share())
	if err := k.rules.write(trim); err != nil {
		return err
	}

	k.anchorErr = k.anchor.follow(&k.rules)
	return nil
}

// tune sets the sysctls that the table needs. It returns those that it has changed, except for the buckets, whose change is
// no repair.
func (k *Keeper) tune() (changed []string) {
	if !k.rules.table.UsesSNAT() {
		k.lacking, k.growth = tuning{}, growth{}
		return nil
	}

	var hash hashTable
	var buckets int
	if k.outgrown || k.rules.table.UsesSNATPool() {
		hash = readHashTable(k.notes)
		buckets = k.growth.follow(hash, time.Now())
	} else {
		k.growth = growth{}
	}

	needed, _ := settings(k.rules.table, k.timeouts, k.outgrown, buckets)
	changed = k.lacking.tune(k.notes, needed, k.cfg.Sysctls)
	if i := slices.IndexFunc(changed, func(assignment string) bool { return strings.HasPrefix(assignment, hashLength) }); i >= 0 {
		k.cfg.Logger.Info("resized conntrack's hash table for snat", "entries", hash.entries, "from", hash.buckets, "to", buckets)
		changed = slices.Delete(changed, i, i+1)
	}
	return changed
}

// restore restores the sysctls that the table does not need.
func (k *Keeper) restore() {
	if !k.cfg.Sysctls {
		return
	}

	// An earlier process, or a pool, may have enlarged the table.
	k.outgrown = k.outgrown || k.rules.table.UsesSNAT() && outgrown(k.notes)
	_, others := settings(k.rules.table, k.timeouts, k.outgrown, 0)
	var changed []string
	if changed, k.restoreErr = restore(k.notes, others); len(changed) > 0 {
		k.cfg.Logger.Info("restored the sysctls that snat had needed", "sysctls", changed)
	}
}

// Trim takes away what the table of the last Extend does not need, also what an earlier process or a saved ruleset has left.
func (k *Keeper) Trim() {
	if !k.used && k.rules.findStrays() {
		k.trimmed = false
		k.listen()
	}
	if k.trimmed {
		return
	}

	k.trimmed = true
	k.restore()
	if k.rulesErr == nil || !k.needsRules() {
		k.rulesErr = k.write(true)
	}
	if !k.needsRules() && (errors.Is(k.rulesErr, os.ErrPermission) || nft.IsUnsupported(k.rulesErr)) {
		k.rulesErr = nil // such a host has no rules
	}
	if k.needsRules() || k.rulesErr != nil || k.restoreErr != nil {
		k.watch()
	} else {
		k.rest()
	}
}

// listen makes Due fire when another program changes the tables, until Close, because a saved ruleset can bring them back
// at any time. Each transaction on the host then wakes the process, so a Keeper that has never seen the tables does not listen.
func (k *Keeper) listen() {
	if k.stopWatch == nil {
		k.stopWatch, _ = nft.Watch(TableName, k.due.Send) // if it fails, the timer finds what concerns the table's services
	}
}

// watch makes Due fire regularly.
func (k *Keeper) watch() {
	if k.used {
		return
	}
	k.used, k.timer = true, time.AfterFunc(interval, k.due.Send)
	k.listen()
}

// Due receives a value when Check should be called. While the table needs nothing, only the tables' return can cause that.
func (k *Keeper) Due() <-chan struct{} { return k.due }

// Check repairs what other programs have changed, and tries again what has failed. It returns the number of repairs, and
// whether Faults has another result.
func (k *Keeper) Check() (repaired int, changed bool) {
	before := k.allFaults()
	if k.used {
		k.timer.Reset(quiet.UntilBeat(interval))
	}

	drift := k.rules.verify()
	if k.needsRules() {
		k.rulesErr = k.write(k.trimmed)
	} else if k.trimmed && (k.used || drift != nil) { // in vain, or the tables are back
		k.trimmed = false
		k.Trim()
	}
	if drift != nil && k.rulesErr == nil {
		k.cfg.Logger.Warn("another program changed the rules for snat, port lists or firewalld; repaired", "change", drift)
		repaired++
	}
	if !k.needsRules() {
		return repaired, !slices.Equal(k.allFaults(), before)
	}

	if k.trimmed && k.restoreErr != nil {
		k.restore()
	}
	failed := k.lacking.required.cause != nil
	if set := k.tune(); len(set) > 0 && !failed {
		k.cfg.Logger.Warn("another program changed the sysctls for snat; restored", "sysctls", set)
		repaired += len(set)
	}
	k.entriesErr, k.flooded = nil, false
	if k.rules.table.UsesSNAT() && k.rulesErr == nil {
		k.entriesErr = cmp.Or(k.keepRoom(), k.rules.forgetStale())
	}
	return repaired, !slices.Equal(k.allFaults(), before)
}

func (k *Keeper) allFaults() []fault.Fault { return slices.Concat(k.Faults()) }

// rest ends the regular checks, and removes the anchor.
func (k *Keeper) rest() {
	if k.used {
		k.timer.Stop()
	}
	k.used = false

	k.rules.nft.Close()
	k.anchor.close()
	k.anchorErr = nil
}

// Close ends all checks, and leaves the rules and sysctls. The Keeper can still be used.
func (k *Keeper) Close() {
	if k.stopWatch != nil {
		k.stopWatch()
		k.stopWatch = nil
	}
	k.rest()
}

// Remove removes the rules and their conntrack entries from this host, and restores the sysctls that are noted in dataDir.
// No Keeper may be running. If there is nothing to remove, it returns nil.
func Remove(dataDir string) error {
	var w writer
	defer w.nft.Close()
	services := ReadServices()
	err := w.write(true)
	if err != nil {
		err = fmt.Errorf("remove the nftables tables %s: %w", TableName, err)
	} else if len(services) > 0 {
		_, err = conntrack.DeleteTranslations(func(t conntrack.Translation) bool { return services.Cover(t.Protocol, t.Service) })
	}
	_, all := settings(ipvs.Table{}, ipvs.Timeouts{}, false, 0)
	_, failed := restore(sysctlnote.Notes{Sysctls: hostSysctls{}, Dir: dataDir}, all) // last, when the entries are fewest
	if errors.Is(failed, errCrowded) {
		failed = fmt.Errorf("%w; try again when they have expired", failed)
	}
	return errors.Join(err, failed)
}
