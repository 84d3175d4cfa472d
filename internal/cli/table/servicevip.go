package table

import (
	"context"
	"errors"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/vipedit"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const addVIPHelp = `With --add-vip, the service's address becomes a VIP in the same change. You need the flag once
the table lists its VIPs, as after vip add or setup --initial-vip. An address that is a VIP
already keeps its group and its settings.`

// checkCanBeVIP returns an error if --add-vip cannot work for a service.
func checkCanBeVIP(key ipvs.ServiceKey) error {
	if key.FWMark != 0 {
		return session.Usagef("--add-vip: %s has no address; leave out the flag, and run: ipvs-ha vip add ADDRESS", key)
	}
	alone := ipvs.VIPs{Listed: true, List: []ipvs.VIP{{Prefix: netip.PrefixFrom(key.Addr, key.Addr.BitLen())}}}
	if wrong, ok := errors.AsType[*ipvs.FieldError](alone.Validate()); ok {
		return session.Usagef("--add-vip: %s", wrong.Reason)
	}
	return nil
}

// lacksOnlyVIPs reports whether --add-vip would make the invalid changes of s valid.
func lacksOnlyVIPs(ctx context.Context, client *apiclient.Client, s *ipvs.Service, changes []ipvs.Change) bool {
	// Only source NAT is refused without its VIP.
	if s.SNAT.IsZero() || checkCanBeVIP(s.Key) != nil {
		return false
	}
	view, err := client.Table(ctx, false)
	if err != nil {
		return false
	}
	vips, _, err := vipedit.ForService(view.Table, s)
	if err != nil || len(vips) == 0 {
		return false
	}
	_, err = view.Table.Apply(append(vips, changes...)...)
	return err == nil
}
