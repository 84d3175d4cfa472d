package ipvsadm_test

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/ipvsadm"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// nudged is a kernel with one service of the operator, and that for nudges.
type nudged struct{ ipvsadm.Kernel }

func (nudged) Info(context.Context) (ipvs.Info, error) { return ipvs.Info{}, nil }

func (nudged) Services(context.Context) ([]ipvs.ServiceEntry, error) {
	list := make([]ipvs.ServiceEntry, 2)
	list[0].Key = ipvs.ServiceAt(ipvs.TCP, ipvs.NudgeAddress)
	list[1].Key = ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80"))
	return list, nil
}

func (nudged) Destinations(context.Context, ipvs.ServiceKey) ([]ipvs.DestinationEntry, error) {
	return nil, nil
}

func TestListsLeaveOutNudges(t *testing.T) {
	names := ipvsadm.SystemNames(t.Context())
	for _, arg := range []string{"-Ln", "-Sn"} {
		c, err := ipvsadm.Parse([]string{arg}, names)
		if err != nil {
			t.Fatal(err)
		}
		var b strings.Builder
		err = c.List(t.Context(), &b, nudged{}, names)
		if out := b.String(); err != nil || !strings.Contains(out, "10.9.0.100:80") || strings.Contains(out, "127.") {
			t.Errorf("%s: %v\n%s", arg, err, out)
		}
	}
}
