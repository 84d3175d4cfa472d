package random

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// A draft is a copy of the cluster's table.
type draft struct {
	table    object
	revision uint64
	through  *host
}

// newDraft stops the writer, and reads the table from any member. The faults may make it return nil.
func (r *run) newDraft() *draft {
	r.writer.use(nil)
	d := &draft{through: r.pick(r.where((*host).answers))}
	var status struct{ Revision uint64 }
	if d.through == nil || d.through.getJSON("/v1/status", &status) != nil || d.through.getJSON("/v1/table", &d.table) != nil {
		return nil
	}
	d.revision = status.Revision
	return d
}

const defaultGroup = "default"

func (d *draft) groups() object {
	if d.table["groups"] == nil {
		d.table["groups"] = object{}
	}
	return d.table["groups"].(object)
}

// lists returns the mappings with the key vips, by the names of their groups.
func (d *draft) lists() map[string]object {
	lists := map[string]object{defaultGroup: d.table}
	for name, group := range d.groups() {
		lists[name] = group.(object)
	}
	return lists
}

// is returns a test for an entry of vips, in any of its forms.
func is(vip string) func(any) bool {
	return func(entry any) bool { text, _ := json.Marshal(entry); return strings.Contains(string(text), vip) }
}

func (d *draft) groupOf(vip string) string {
	for name, list := range d.lists() {
		if slices.ContainsFunc(list["vips"].([]any), is(vip)) {
			return name
		}
	}
	return ""
}

func (d *draft) move(vip, to string) {
	for name, list := range d.lists() {
		vips := slices.DeleteFunc(list["vips"].([]any), is(vip))
		if name == to {
			vips = append(vips, object{"address": vip})
		}
		list["vips"] = vips
	}
}

func (d *draft) rename(from, to string) {
	if group, ok := d.groups()[from]; ok {
		d.groups()[to] = group
		delete(d.groups(), from)
	}
}

// dissolve deletes a group, and gives its addresses to another.
func (d *draft) dissolve(name, heir string) {
	if group, ok := d.groups()[name].(object); ok {
		list := d.lists()[heir]
		list["vips"] = append(list["vips"].([]any), group["vips"].([]any)...)
		delete(d.groups(), name)
	}
}

// apply returns the exit status.
func (r *run) apply(d *draft, flags ...string) int {
	file := filepath.Join(r.dir, "draft.yaml")
	r.writeJSON(file, d.table)
	_, status := r.operate(d.through, append([]string{"apply", "-f", file, "--if-revision", fmt.Sprint(d.revision), "--timeout", "4s"}, flags...)...)
	return status
}

// edit repeats a change until it is in effect on all directors.
func (r *run) edit(what string, change func(*draft), flags ...string) {
	r.note("%s", what)
	r.await(what, time.Second, func() bool {
		d := r.newDraft()
		if d == nil {
			return false
		}
		change(d)
		return r.apply(d, flags...) == 0
	})
}

func groupOf(t *tie) string {
	if t == nil {
		return defaultGroup
	}
	return t.group
}

// otherHome draws a place to which the drifter could go.
func (r *run) otherHome() *tie {
	return oneOf(r, slices.DeleteFunc(append([]*tie{nil}, r.ties...), func(t *tie) bool { return t == r.drift.home })...)
}

func (r *run) setDrift(to drift) { r.rebind(func() { r.drift = to }) }

// moveDrifter takes an address from one check, and gives it to another. No check loses its group, so that only warns.
func moveDrifter(r *run) {
	before, to, d := r.drift, r.otherHome(), r.newDraft()
	if d == nil {
		return
	}
	r.note("%s goes to %s", drifter, groupOf(to))
	d.move(drifter, groupOf(to))
	r.setDrift(drift{unsure: true})
	switch status := r.apply(d); {
	case status == 1:
		r.setDrift(before)
	case status == 0 && r.intact(): // otherwise a director may not have learned of it
		r.setDrift(drift{home: to})
	}
}

// findDrifter ends any doubt about the drifter. The cluster must be healthy.
func findDrifter(r *run) {
	if r.drift.unsure {
		r.sendDrifter(r.otherHome())
	}
}

func (r *run) sendDrifter(to *tie) {
	r.setDrift(drift{unsure: true})
	r.edit(drifter+" goes to "+groupOf(to), func(d *draft) { d.move(drifter, groupOf(to)) })
	r.setDrift(drift{home: to})
}

func (r *run) newGroupName(t *tie) string {
	r.names++
	return fmt.Sprint(t.file, r.names)
}

// carelessChange tries to take its group from a primary check, without --force.
func carelessChange(r *run) {
	t, d := oneOf(r, r.databases()...), r.newDraft()
	if d == nil {
		return
	}
	heir := groupOf(oneOf(r, slices.DeleteFunc(append([]*tie{nil}, r.ties...), func(o *tie) bool { return o == t })...))
	switch kind := oneOf(r, "rename", "dissolve", "restore"); {
	case kind == "restore" && len(t.backups) > 0:
		r.mustRefuse(t, r.try("restore", oneOf(r, t.backups...), "--yes", "--allow-deletes", "999"))
	case kind == "dissolve":
		r.note("the addresses of %s go to %s", t.group, heir)
		d.dissolve(t.group, heir)
		r.mustRefuse(t, r.apply(d))
	default:
		name := r.newGroupName(t)
		r.note("%s is renamed to %s", t.group, name)
		d.rename(t.group, name)
		r.mustRefuse(t, r.apply(d))
	}
}

// mustRefuse fails if a change that took its group from t was committed. It first shows the harm, if there is any.
func (r *run) mustRefuse(t *tie, status int) {
	if status != 0 && status != 4 {
		return
	}
	r.unwell, r.drift.unsure = true, true
	if owners := r.owners(t.vip); len(owners) > 0 {
		r.switchOver(t, r.otherDirector(owners[0]))
	}
	for began := r.watch.read(); r.watch.read()-began < noticeTime+2*time.Second; time.Sleep(100 * time.Millisecond) {
		r.checkSafety()
	}
	r.fail("a change without --force has left the primary check %q without its group", t)
}

func switchDatabase(r *run) {
	t := oneOf(r, r.databases()...)
	r.switchOver(t, r.pick(r.where(func(h *host) bool { return h.director() && !t.passes[h] })))
}

func toggleReplica(r *run) {
	t := r.tieOf(readerVIP)
	h := r.pick(r.where((*host).director))
	if owners := r.owners(readerVIP); r.rand.IntN(2) == 0 && len(owners) > 0 {
		h = owners[0]
	}
	if r.pass(t, h, !t.passes[h]); r.rand.IntN(2) == 0 {
		r.pass(t, r.otherDirector(h), true)
	}
}

func transferTie(r *run, h *host) { r.try("transfer", h.name, "--group", oneOf(r, r.ties...).group) }

// forgetCheck takes a primary check from all directors but one or two.
func forgetCheck(r *run) { r.thinOut(oneOf(r, r.databases()...)) }

// thinOut returns a director that keeps the check.
func (r *run) thinOut(t *tie) *host {
	having := r.where(func(h *host) bool { return h.director() && !t.lacks[h] })
	keepers := []*host{r.pick(having)}
	if len(having) > 3 {
		keepers = append(keepers, r.pick(having))
	}
	for _, h := range having {
		if !slices.Contains(keepers, h) && !h.spared {
			r.setLacks(t, h, true)
		}
	}
	return keepers[0]
}

// setLacks restarts the agent, because a reload may be refused.
func (r *run) setLacks(t *tie, h *host, lacks bool) {
	r.note("the configuration of %s lacks the check %s: %t", h, t, lacks)
	running := h.running()
	if running {
		r.stop(h, syscall.SIGTERM)
	}
	r.rebind(func() { t.lacks[h] = lacks })
	if trackTies(r, h); running {
		r.start(h)
	}
}
