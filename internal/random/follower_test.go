package random

import (
	"fmt"
	"slices"
	"time"
)

// With the feature owner-only, the hooks start and stop the program's service on the main VIP.

// stoppedFile exists while that service is stopped.
const stoppedFile = "stopped"

func fitsOwnerOnly(r *run) bool {
	return r.has("hooks") && !r.short && !r.ipvs && r.knows("owner_only", "track: [{file: /run/up, owner_only: true}]")
}

func followVIP(r *run, h *host) {
	hooks, stopped := h.section("hooks"), h.file(stoppedFile)
	hooks["active"] = []any{[]string{"/bin/rm", "-f", stopped}, hooks["active"]}
	hooks["standby"] = []any{[]string{"/bin/sh", "-c", `: >"$0"; sleep 0.5`, stopped}, hooks["standby"]}
	if r.has("wait-for-standby") {
		hooks["wait_for_standby"] = "3s"
	}
	h.track(object{"exec": []string{"/usr/bin/test", "!", "-e", stopped}, "owner_only": true, "groups": []string{defaultGroup}})
}

// oneCopy also holds on a host whose agent was killed.
func oneCopy(r *run, v *view) error {
	for _, h := range r.where(func(h *host) bool { return h.director() && h.ns != "" && h.settled && !h.paused && !h.frontLost }) {
		if r.connected() && !h.unplugged && !exists(h.file(stoppedFile)) && !slices.Contains(v.owners, h) {
			return fmt.Errorf("the program runs on %s; owners: %v", h, v.owners)
		}
	}
	return nil
}

// followerDies ends with the operator's repair, because the group may have nowhere to go.
func followerDies(r *run) {
	if !r.intact() {
		return
	}
	r.note("the program that follows the VIP dies")
	for _, h := range r.where((*host).director) {
		r.write(h.file(stoppedFile), "")
	}
	time.Sleep(2 * noticeFailing)
	r.try("hooks", "run", "--force")
}
