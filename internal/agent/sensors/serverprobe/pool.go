package serverprobe

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxSources is how many addresses of a pool try one server at the same time. All 64 can then time out within 30 s.
const maxSources = 8

// pool repeats p from each source address of a service, for a server that answers this director's own address.
func (t Probe) pool(ctx context.Context, way way, p syn) Finding {
	sources := t.Service.SourceAddresses()
	echoes, errs := make([]*echo, len(sources)), make([]error, len(sources))
	var group errgroup.Group
	group.SetLimit(maxSources)
	for i, a := range sources {
		group.Go(func() error {
			switch own := p; {
			case time.Now().After(t.Deadline):
				errs[i] = errors.New("the time was not enough for all addresses of snat; name a smaller table with -f FILE")
			case !host.IsLocal(a):
				errs[i] = fmt.Errorf("this director does not have %s of snat; run doctor again when it has", a)
			default:
				own.from = a
				echoes[i], errs[i] = own.send(ctx, way)
			}
			return errs[i]
		})
	}
	err := group.Wait()
	var unanswered []netip.Addr
	for i, a := range sources {
		if echoes[i] == nil && errs[i] == nil {
			unanswered = append(unanswered, a)
		}
	}
	if len(unanswered) > 0 {
		failing := *t.Service
		failing.SNAT, _ = ipvs.SNATFrom(unanswered...) // a part of a valid pool
		return unprepared(impact.WayBack(&failing, t.Destination, "clients"), "it answers this director's own address, but not %s, from which clients of %s come",
			shorten.Sentence(unanswered, 3, netip.Addr.String), t.Service.Key)
	}
	if err != nil {
		return failed(err)
	}
	return Finding{}
}
