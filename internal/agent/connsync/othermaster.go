package connsync

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

const (
	listenForMasters = 5 * time.Second  // duration of one search; a master with connections sends every 2 s
	mastersEvery     = 10 * time.Second // interval between searches; longer than syncd.FlushTime
	masterKnown      = 5 * time.Minute  // how long status reports another master
)

// otherMaster is a sync master outside this cluster that uses this cluster's sync id.
type otherMaster struct {
	from netip.Addr
	id   uint32
	at   time.Time // last message
}

// A masterListener is syncd.ListenForMaster.
type masterListener func(context.Context, ipvs.Daemon, time.Duration, func(netip.Addr) bool) (netip.Addr, error)

// findMasters searches for other sync masters with this cluster's sync id, while this director
// is active. Kernels do not notice them: standbys without a syncGuard accept the connections of both
// clusters. onlyMaster is the method of that name.
func (s *Sync) findMasters(ctx context.Context, onlyMaster func() ipvs.Daemon, listen masterListener) error {
	tick := time.NewTicker(mastersEvery)
	defer tick.Stop()
	var before ipvs.Daemon
	var tenure time.Duration // when it began
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		master, since := onlyMaster(), s.role.Get().Since
		settled := master == before && since == tenure // before that, the former active director may still send
		before, tenure = master, since
		if !settled || master == (ipvs.Daemon{}) || master.Interface == syncd.Loopback {
			continue
		}
		from, err := listen(ctx, master, listenForMasters, nil)
		if err != nil {
			s.log.Debug("search for other sync masters", "error", err)
		}
		// An heir starts its daemon a moment before this director gives up the role.
		if !from.IsValid() || !notify.Sleep(ctx, time.Second) || onlyMaster() != master || s.role.Get().Since != since {
			continue
		}
		known := s.knownMaster() != nil
		other := &otherMaster{from: from, id: master.SyncID, at: time.Now()}
		s.otherMaster.Store(other)
		if !known {
			s.log.Warn("another master has the same sync id", "error", other.message(), "remedy", other.remedy())
		}
	}
}

// onlyMaster returns the master daemon of this director. It returns a zero Daemon if the director is not active, or
// if a backup daemon is also running.
func (s *Sync) onlyMaster() ipvs.Daemon {
	daemons := s.loop.Status().Daemons
	if !s.role.Get().Active || len(daemons) != 1 || daemons[0].State != ipvs.Master {
		return ipvs.Daemon{}
	}
	return daemons[0]
}

// knownMaster returns the other master that was found recently. It returns nil if there is none, or
// if this cluster's sync id has changed since.
func (s *Sync) knownMaster() *otherMaster {
	other := s.otherMaster.Load()
	if other == nil || time.Since(other.at) > masterKnown || other.id != s.onlyMaster().SyncID {
		return nil
	}
	return other
}

func (o *otherMaster) message() string {
	return fmt.Sprintf("%s is sending sync messages with this cluster's sync id, %d, and standbys of both clusters may take them", o.from, o.id)
}

func (o *otherMaster) remedy() string {
	return fmt.Sprintf("set a different sync.id in the table of one cluster; if %s is a director of this cluster, run ipvs-ha release there", o.from)
}

func (o *otherMaster) fault() *fault.Fault {
	return &fault.Fault{Code: fault.SyncID, Message: o.message(), Remedy: o.remedy()}
}
