package vip

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"

	vlink "github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/natrules"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/bpffence"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// Release removes the VIPs, with their routes and rules, without a Keeper, for use after a crash. It shuts the
// fence, removes the addresses that ipvs-ha added according to the ownership record in dataDir, and
// then removes their translated connections and the fence, so that another program can use the VIPs. The fence stays, shut, if an
// address may be left, or if this host is also a real server: see RealServer. No Keeper may be running, or it
// restores everything. If there is nothing to remove, Release returns nil.
func Release(dataDir string) error {
	b, err := openBackend(NFT, nil, nil, nil) // the permit of a BPF fence is out of reach, and ends with its lease
	if err != nil {
		return fmt.Errorf("release the VIPs: %w", err)
	}
	defer b.close()
	return release(dataDir, b)
}

// PermitMayRun reports whether the host may still have a BPF fence, as a real server does after Release. The permit
// of a crashed agent then lets packets pass until its lease ends.
func PermitMayRun() bool {
	f, err := bpffence.Open()
	if err != nil {
		return true
	}
	defer f.Close()
	exist, err := f.Attached()
	return exist || err != nil
}

func release(dataDir string, b backend) error {
	err := releaseAddresses(dataDir, b)
	_, _, left := convergeRoutes(b.routeWriter, nil)
	if err == nil && isForbidden(left) {
		return nil // this user cannot have added them
	}
	return errors.Join(err, left)
}

func releaseAddresses(dataDir string, b backend) error {
	shut := b.fence.Shut()
	if isGone(shut) || fence.IsUnsupported(shut) {
		shut = nil // without a fence there is no permit to end
	}
	recorded, warning, err := readRecord(dataDir)
	serves := false
	if err == nil {
		r, unknown := b.fence.Admitted()
		covered, unread := b.fence.Covered()
		if err = cmp.Or(unlessNoFence(unknown), unlessNoFence(unread)); err == nil {
			serves, err = removeOurs(policy{recorded: recorded, admitted: r.VIPs}, covered, b.network)
		}
		err = errors.Join(warning, err)
	}
	if err != nil {
		return errors.Join(shut, fmt.Errorf("VIPs may be left on this host, so the fence stays: %w", err))
	}
	if serves {
		return shut
	}
	var ended error
	if b.endTranslated != nil {
		ended = b.endTranslated(recorded)
	}
	err = b.fence.Remove()
	if len(recorded) == 0 && isForbidden(shut) && isForbidden(err) {
		return nil // without the privilege to read a fence, this user cannot have built one
	}
	return errors.Join(shut, ended, err)
}

// unlessNoFence returns err, unless it means that there is no fence, or none that this user can have built.
func unlessNoFence(err error) error {
	if isGone(err) || fence.IsUnsupported(err) || isForbidden(err) {
		return nil
	}
	return err
}

func isForbidden(err error) bool { return errors.Is(err, os.ErrPermission) }

// removeOurs removes the known addresses that ipvs-ha added, and returns no error if none is
// left. It leaves those of the real server on this host, and reports whether there are any.
func removeOurs(known policy, covered []netip.Addr, n network) (serves bool, err error) {
	h, err := n.Read()
	if err != nil {
		return false, err
	}
	p := makePlan(h, nil, 0, known)
	ours := p.remove
	changes, routed := make([]change, len(ours)), routedLinks(h)
	for i, a := range ours {
		index := h.Links[a.Interface].Index
		changes[i] = change{kind: removeAddress, prefix: a.Prefix, index: index, routed: routed[index]}
	}
	var errs []error
	for i, err := range n.Apply(changes) {
		if err != nil && !isGone(err) {
			errs = append(errs, changeError(removeAddress, ours[i], err))
		}
	}
	fenced := leftovers{suspects: new(placement).assign(covered), end: host.Forever} // nothing tells when the agent has ended
	if left := fenced.in(p, 0); len(left) > 0 {
		errs = append(errs, fmt.Errorf("%s is not in the ownership record, and may be a VIP: run release again when it has expired, in %s at most", left[0], maxAddressLifetime))
	}
	return len(p.served) > 0, errors.Join(errs...)
}

// translated selects the conntrack entries that send packets for VIPs elsewhere, as to a container.
type translated struct {
	vips   map[netip.Addr]bool
	spared natrules.Services // their entries stay, like the IPVS table
}

// MatchConntrackFlow implements vlink.CustomConntrackFilter.
func (t translated) MatchConntrackFlow(flow *vlink.ConntrackFlow) bool {
	to := netip.AddrPortFrom(host.Addr(flow.Forward.DstIP), flow.Forward.DstPort)
	return t.vips[to.Addr()] && !flow.Forward.DstIP.Equal(flow.Reverse.SrcIP) && !t.spared.Cover(flow.Forward.Protocol, to)
}

// endTranslated deletes these entries. Without the fence they would go on serving, although the host has lost the addresses.
func endTranslated(addresses map[Address]bool) error {
	vips := map[netip.Addr]bool{}
	for a := range addresses {
		vips[a.Addr()] = true
	}
	if len(vips) == 0 {
		return nil
	}
	_, err := conntrack.Delete(translated{vips, natrules.ReadServices()})
	return err
}
