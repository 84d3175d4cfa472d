package vip

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"golang.org/x/sys/unix"
)

// released returns a host with the addresses and the record of a killed owner.
func released(t *testing.T, all ...Address) (h *fakeHost, dir string) {
	t.Helper()
	h, dir = newHost(), t.TempDir()
	if err := writeRecord(dir, recordOf(all)); err != nil {
		t.Fatal(err)
	}
	for _, a := range all {
		h.addresses[a] = time.Now().Add(addressLifetime)
	}
	if err := h.BuildSlots(nil, RealServer{}); err != nil {
		t.Fatal(err)
	}
	h.ops = nil
	return h, dir
}

func TestReleaseRemovesOnlyOurs(t *testing.T) {
	all := addresses(vip4, vip6)
	h, dir := released(t, all...)
	h.byHand(vip6) // in the record, but without a lifetime, so not added by ipvs-ha
	for range 2 {
		if err := release(dir, backend{fence: h, network: h, routeWriter: &fakeRoutes{}}); err != nil {
			t.Fatal(err)
		}
	}
	if h.has(vip4) || !h.has(vip6) || !h.has("10.9.0.11/24@eth0") {
		t.Errorf("left: %v", h.addresses)
	}
	// The permit ends first, and the fence is removed last.
	if diff := cmp.Diff([]string{"shut", "remove " + vip4, "unfence", "shut"}, h.ops); diff != "" {
		t.Errorf("ops (-want +got):\n%s", diff)
	}
}

// TestReleaseThatFails checks that the fence stays if an address may be left.
func TestReleaseThatFails(t *testing.T) {
	damage := func(_ *fakeHost, dir string) error {
		return os.WriteFile(filepath.Join(dir, recordName), []byte("x"), 0o600)
	}
	for _, tc := range []struct {
		name    string
		prepare func(h *fakeHost, dir string) error
		message string
		fence   bool // the fence is left
	}{
		{"addresses", func(h *fakeHost, _ string) error { h.refuse["remove"] = errRefused; return nil }, "the fence stays: remove " + vip4 + ": refused", true},
		{"no scan", func(h *fakeHost, _ string) error { h.refuse["scan"] = errRefused; return nil }, "the fence stays: refused", true},
		{"record", damage, "the fence stays: the ownership record of VIPs was damaged", true},
		{"permit", func(h *fakeHost, _ string) error { h.refuse["shut"] = errRefused; return nil }, "refused", false},
		{"fence", func(h *fakeHost, _ string) error { h.refuse["unfence"] = errRefused; return nil }, "refused", true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			h, dir := released(t, addresses(vip4)...)
			if err := tc.prepare(h, dir); err != nil {
				t.Fatal(err)
			}
			err := release(dir, backend{fence: h, network: h, routeWriter: &fakeRoutes{}})
			if err == nil || !strings.Contains(err.Error(), tc.message) {
				t.Errorf("error %v, want %q", err, tc.message)
			}
			if left := h.covered != nil; left != tc.fence || !slices.Contains(h.ops, "shut") {
				t.Errorf("the fence is left: %t; ops %v", left, h.ops)
			}
		})
	}
}

// TestReleaseWithoutNFTables checks that a kernel without nftables is not an error.
func TestReleaseWithoutNFTables(t *testing.T) {
	for _, errno := range []error{unix.EPROTONOSUPPORT, errors.Join(unix.EOPNOTSUPP, os.ErrDeadlineExceeded), os.ErrNotExist} {
		h, dir := released(t, addresses(vip4)...)
		h.covered, h.refuse["shut"] = nil, errno
		if err := release(dir, backend{fence: h, network: h, routeWriter: &fakeRoutes{}}); err != nil || h.has(vip4) {
			t.Errorf("%v: error %v; left: %v", errno, err, h.addresses)
		}
	}
}

// TestReleaseWithoutPrivileges checks that an unprivileged witness has nothing to release, unless
// it was a director before.
func TestReleaseWithoutPrivileges(t *testing.T) {
	h, dir := newHost(), t.TempDir()
	h.covered = fence.Slots{}
	h.refuse["shut"], h.refuse["unfence"] = os.NewSyscallError("send", unix.EPERM), unix.EPERM
	p := backend{fence: h, network: h, routeWriter: &fakeRoutes{}}
	if err := release(dir, p); err != nil {
		t.Error(err)
	}
	if err := writeRecord(dir, recordOf(addresses(vip4))); err != nil {
		t.Fatal(err)
	}
	if err := release(dir, p); !errors.Is(err, unix.EPERM) {
		t.Errorf("with addresses in the record: %v", err)
	}
}
