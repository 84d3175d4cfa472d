package random

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// reloadTies gives all directors the checks of the model. The manual lets a reload be refused until others have had theirs.
func (r *run) reloadTies() {
	left := r.where((*host).director)
	r.await("all directors reload", time.Second, func() bool {
		left = slices.DeleteFunc(left, func(h *host) bool {
			trackTies(r, h)
			r.writeJSON(h.file("config.yaml"), h.config)
			_, status := r.operate(h, "reload")
			return status == 0
		})
		return len(left) == 0
	})
}

// saveBackup keeps a backup for a time when the address of t is in another group than now.
func (r *run) saveBackup(t *tie) string {
	file := filepath.Join(r.dir, fmt.Sprintf("%s-%d.backup", t, len(t.backups)))
	r.insist("backup", "--force", file)
	t.backups = append(t.backups, file)
	return file
}

// goBack tries to return to the table before the last change, which lacks the group of t.
func (r *run) goBack(t *tie, backup string) {
	r.mustRefuse(t, r.try(oneOf(r, []string{"rollback"}, []string{"restore", backup, "--yes", "--allow-deletes", "999"})...))
}

// rename follows the manual.
func rename(r *run) {
	t := oneOf(r, r.ties...)
	r.freezeTable()
	backup := r.saveBackup(t)
	t.alias = r.newGroupName(t)
	r.reloadTies()
	r.edit(t.group+" is renamed to "+t.alias, func(d *draft) { d.rename(t.group, t.alias) })
	t.group, t.alias = t.alias, ""
	r.reloadTies()
	if r.judge(); !t.optional {
		r.goBack(t, backup)
	}
	r.frozen = false
}

// dissolve forces the address of a database out of its group, and then creates the group again. Nothing but --force
// may undo that, not even the automatic rollback.
func dissolve(r *run) {
	t := oneOf(r, r.databases()...)
	r.freezeTable()
	if r.drift.home == t {
		r.sendDrifter(nil)
	}
	var group object
	r.rebind(func() { t.loose = true })
	r.edit("the address of "+t.group+" goes to the default group", func(d *draft) {
		if found, ok := d.groups()[t.group].(object); ok {
			group = found
		}
		d.dissolve(t.group, defaultGroup)
	}, "--force")
	r.unwell = true
	r.judge()
	backup := r.saveBackup(t)
	var flags []string
	if r.rand.IntN(2) == 0 {
		flags = []string{"--confirm", "3s"}
	}
	r.await("the group "+t.group+" is back", time.Second, func() bool {
		d := r.newDraft()
		if d == nil || d.groupOf(t.vip) == t.group { // a second apply would be refused before the first is confirmed
			return d != nil
		}
		group["vips"], d.groups()[t.group] = []any{}, group
		d.move(t.vip, t.group)
		return r.apply(d, flags...) == 0
	})
	r.rebind(func() { t.loose = false })
	if flags != nil {
		r.judgeFor(6 * time.Second)
		if d := r.newDraft(); d != nil && d.groupOf(t.vip) != t.group {
			r.mustRefuse(t, 0)
		}
		r.confirm()
	}
	r.unwell = false
	r.judge()
	r.goBack(t, backup)
	r.frozen = false
}

// confirm keeps the pending change. After an unknown outcome, a refusal says that none is left.
func (r *run) confirm() {
	unknown := false
	r.await("confirm succeeds", time.Second, func() bool {
		status := r.try("confirm")
		unknown = unknown || status == 3
		return status == 0 || status == 1 && unknown
	})
}

// loneCheck leaves a primary check to few directors, and then takes one of those away.
func loneCheck(r *run) {
	t := oneOf(r, r.databases()...)
	keeper := r.thinOut(t)
	r.judge()
	oneOf(r, crashAgent, restart, (*run).powerOff, func(r *run, h *host) { r.stop(h, syscall.SIGTERM) })(r, keeper)
	r.judge()
}

// unconfirmedMove moves an address, and takes a director away before the change is undone. The address must go on working.
func unconfirmedMove(r *run) {
	const timer = 12 * time.Second
	r.freezeTable()
	if r.drift.home == nil {
		r.sendDrifter(r.otherHome())
	}
	from, d, began := r.drift.home, r.newDraft(), time.Now()
	if d == nil {
		r.frozen = false
		return
	}
	r.note("%s goes to the default group for %s", drifter, timer)
	d.move(drifter, defaultGroup)
	r.setDrift(drift{unsure: true})
	status := r.apply(d, "--confirm", timer.String())
	h := r.target((*host).director)
	r.setDrained(h, "drain", yes)
	r.stop(h, syscall.SIGTERM)
	// A director that fails just after the rollback does make the address wait.
	inTime := status == 0 && time.Since(began) < timer-2*time.Second
	r.unwell = true
	r.judgeFor(max(r.hold, timer+r.hold-time.Since(began)), rule{"a rollback stops no address", grace, func(r *run, v *view) error {
		if inTime && r.servable(from) && v.answers[drifter] == "" {
			return fmt.Errorf("the client gets nothing from %s", drifter)
		}
		return nil
	}})
	r.repair()
	r.await("the change is undone", time.Second, func() bool { d := r.newDraft(); return d != nil && d.groupOf(drifter) == from.group })
	r.setDrift(drift{home: from})
	r.unwell, r.frozen = false, false
}

// stalePrimary promotes a director while the primary is off. That one then boots, and still takes itself for the primary.
func stalePrimary(r *run) {
	old, vips, group := r.primary, r.watched, defaultGroup
	claim, deposed := r.claim, &r.deposed
	if old == nil {
		t := oneOf(r, r.databases()...)
		old, vips, group = r.pick(r.where(func(h *host) bool { return t.passes[h] })), []string{t.vip}, t.group
		claim = func(h *host, primary bool) { r.pass(t, h, primary) }
		deposed = &t.deposed
		if r.rand.IntN(3) > 0 {
			r.edit(group+" fails back to "+old.name, func(d *draft) {
				maps.Copy(d.lists()[group], object{"prefer": []string{old.name}, "failback": "3s"})
			})
		}
	} else if r.rand.IntN(3) > 0 {
		r.insist("prefer", old.name, "95")
	}
	promoted := r.otherDirector(old)
	r.powerOff(old)
	claim(promoted, true)
	r.judge()
	r.rebind(func() { *deposed = old })
	stays := r.staysOn(promoted, vips)
	r.start(old)
	r.trouble = "two directors are the primary"
	r.judgeFor(10*time.Second, stays)
	switch oneOf(r, "turn", "transfer", "restart", "drain") {
	case "restart":
		r.stop(promoted, oneOf(r, syscall.SIGTERM, syscall.SIGKILL))
		r.sleep(5 * time.Second)
		r.start(promoted)
		r.judge()
	case "drain":
		r.insist("drain", promoted.name, "--timeout", "4s")
		r.sleep(2 * time.Second)
		r.insist("undrain", promoted.name)
		promoted.drained = no
		r.judge()
	case "turn":
		r.note("%s asks for a turn", promoted)
		owns := slices.Contains(r.owners(vips[0]), promoted)
		turn := r.spawn(promoted, "turn", "--wait", "4s", "--", "/bin/true")
		if r.await("turn ends", 100*time.Millisecond, turn.Ended); owns && turn.ProcessState.Success() {
			r.fail("%s has got a turn, although %s is a primary too", promoted, old)
		}
		r.judgeFor(r.hold, stays)
	case "transfer":
		args := []string{"transfer", old.name, "--group", group}
		if r.try(args...) == 0 {
			r.fail("a transfer without --force has accepted the stale primary %s", old)
		}
		r.rebind(func() { *deposed = nil })
		r.await("the operator moves "+vips[0], time.Second, func() bool {
			r.try(append(args, "--force")...)
			return slices.Contains(r.owners(vips[0]), old)
		})
		old = promoted
	}
	claim(old, false)
	r.rebind(func() { *deposed = nil })
	r.trouble = ""
}

// claim adds a second primary for all addresses, or takes one of the two away.
func (r *run) claim(h *host, primary bool) {
	r.note("%s claims to be the primary: %t", h, primary)
	if primary {
		r.rebind(func() { r.primary, r.stale = h, r.primary })
		r.write(h.file("primary"), "")
		return
	}
	r.must(os.Remove(h.file("primary")))
	h.demoted = true
	r.rebind(func() {
		if h == r.primary {
			r.primary = r.stale
		}
		r.stale = nil
	})
}

// unhealthy matches what an owner logs when a busy machine costs it a lease or a tracked check.
var unhealthy = regexp.MustCompile(`lease not renewed|began to choose a new active director|level=WARN msg="tracked`)

// staysOn returns the rule that the addresses stay on their owner for as long as that is healthy.
func (r *run) staysOn(owner *host, vips []string) rule {
	log := func() string { text, _ := os.ReadFile(owner.file("agent.log")); return string(text) }
	before, excused := log(), false
	return rule{"an address stays on a healthy primary", 0, func(r *run, _ *view) error {
		for _, vip := range vips {
			history := r.history(vip)
			if excused || len(history) == 0 || history[len(history)-1] == owner {
				continue
			}
			time.Sleep(time.Second) // for the log
			if excused = unhealthy.MatchString(strings.TrimPrefix(log(), before)); !excused {
				r.fail("with two primaries, %s has gone from the healthy %s to %s", vip, owner, history[len(history)-1])
			}
		}
		return nil
	}}
}
