package random

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// The feature owners adds two groups with one owner each. The group a fails back to d2, and b starts on d1.
var groupVIPs = map[string]string{"a": "10.77.0.101", "b": "10.77.0.102"}

// roamer is an address that changes groups.
const roamer = "10.77.0.103"

// ownedVIPs have an owner of their own.
var ownedVIPs = []string{groupVIPs["a"], groupVIPs["b"], roamer}

func addOwners(r *run) {
	r.probe(ownedVIPs...)
	if r.table["groups"] == nil {
		r.table["groups"] = object{}
	}
	groups := r.table["groups"].(object)
	groups["a"] = object{"vips": []string{groupVIPs["a"], roamer}, "prefer": []string{"d2", "d1"}, "failback": "3s"}
	groups["b"] = object{"vips": []string{groupVIPs["b"]}, "prefer": []string{"d1"}}
}

func trackForGroup(_ *run, h *host) {
	h.track(object{"file": h.file("a-fails"), "absent": true, "groups": []string{"a"}})
	if hooks, ok := h.config["hooks"].(object); ok {
		hook := []string{"/bin/sh", "-c", `echo "$IPVS_HA_STATE" >"$0.$IPVS_HA_GROUP"`, h.file("state")}
		hooks["groups"] = object{"a": object{"active": hook, "standby": hook}}
	}
}

func (r *run) failGroup(h *host, fails bool) {
	r.note("what the group a tracks on %s fails: %t", h, fails)
	if h.failsGroup = fails; fails {
		r.write(h.file("a-fails"), "")
	} else {
		r.must(os.Remove(h.file("a-fails")))
	}
}

func visitOwners(r *run, v *view) {
	for _, vip := range ownedVIPs {
		v.ownersOf[vip], v.answers[vip] = r.owners(vip), r.visit(vip)
		switch {
		case v.answers[vip] != "":
		case vip == roamer: // it may wait for a director that has failed
			v.partial = true
		default:
			v.dark = append(v.dark, vip)
		}
	}
	v.partial = v.partial || slices.ContainsFunc(v.ownersOf[groupVIPs["a"]], func(h *host) bool { return h.failsGroup })
}

func groupsOwned(r *run, v *view) error {
	for _, vip := range ownedVIPs {
		owners := v.ownersOf[vip]
		holders := r.where(func(h *host) bool { return h.answers() && !h.unplugged && !h.frontLost && h.has("eth0", vip) })
		// If each director fails one of the group's checks, the owner keeps it, even without its program.
		stuck := vip == groupVIPs["a"] && len(owners) == 1 && !r.able(owners[0]) && !r.some(func(h *host) bool { return r.able(h) && !h.failsGroup })
		switch {
		case v.answers[vip] == "" && r.mustServe() && !stuck && (vip != roamer || r.intact()):
			return fmt.Errorf("the client gets nothing from %s; owners: %v, able: %v", vip, owners, r.where(r.able))
		case slices.ContainsFunc(holders, func(h *host) bool { return !slices.Contains(owners, h) }):
			return fmt.Errorf("%v have %s; owners: %v", holders, vip, owners)
		}
	}
	if !r.connected() && !r.heartbeatsPass() {
		return nil
	}
	for name, vip := range groupVIPs {
		fit := func(h *host) bool {
			return r.able(h) && r.quorate(h) && h.drained == no && (name != "a" || !h.failsGroup)
		}
		unfit := func(h *host) bool { return h.drained == yes && r.connected() || name == "a" && h.failsGroup }
		if r.some(fit) && slices.ContainsFunc(v.ownersOf[vip], unfit) {
			return fmt.Errorf("%s stays on %v, although %v could take it", name, v.ownersOf[vip], r.where(fit))
		}
	}
	for _, h := range r.where(func(h *host) bool {
		return r.has("hooks") && r.connected() && h.director() && r.present(h) && !h.frontLost && !h.checkerStopped
	}) {
		owners := v.ownersOf[groupVIPs["a"]]
		if state, _ := os.ReadFile(h.file("state.a")); string(state) == "active\n" != slices.Contains(owners, h) {
			return fmt.Errorf("the last hook of a on %s was %q; owners: %v", h, state, owners)
		}
	}
	if !r.intact() {
		return nil
	}
	return ownersReported(r, v)
}

// ownersReported checks the status and the failback of an intact cluster.
func ownersReported(r *run, v *view) error {
	for asked, verdict := range v.verdicts {
		for name, vip := range groupVIPs {
			i := slices.IndexFunc(verdict.Groups, func(g groupStatus) bool { return g.Name == name })
			if i < 0 || fmt.Sprint(verdict.Groups[i].Serving) != fmt.Sprint(v.ownersOf[vip]) {
				return fmt.Errorf("%s reports %v, but the owners of %s are %v", asked, verdict.Groups, name, v.ownersOf[vip])
			}
		}
		d2, owners := r.hosts[1], v.ownersOf[groupVIPs["a"]]
		if r.able(d2) && d2.drained == no && !slices.Contains(owners, d2) && !strings.Contains(fmt.Sprint(verdict.Faults), "failback") {
			return fmt.Errorf("a prefers d2, but %v serves it, and %s has no note of that", owners, asked)
		}
	}
	return nil
}

func transferGroup(r *run, h *host) { r.try("transfer", h.name, "--group", oneOf(r, "a", "b")) }

// regroup moves the roamer to any group. The faults may make that fail, or strike while the address waits.
func regroup(r *run) {
	d := r.newDraft()
	if d == nil {
		return
	}
	to := oneOf(r, defaultGroup, "a", "b")
	r.note("%s goes to %s", roamer, to)
	d.move(roamer, to)
	r.apply(d, "--wait", "none")
}
