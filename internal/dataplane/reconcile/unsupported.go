package reconcile

import (
	"errors"
	"net/netip"
	"reflect"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var errUnsupported = errors.New("the kernel accepts these settings but does not keep them; it may be too old to support one of them")

// repeated returns the edits in now that were written before with the same values. Either another
// program reverts them, or the kernel does not support the settings: kernels ignore attributes that
// they do not know.
func repeated(last written, now []ipvs.Change) []ipvs.Change {
	edit := func(c ipvs.Change) bool { return c.Op == ipvs.SetService || c.Op == ipvs.SetDestination }
	var again []ipvs.Change
	for _, c := range now {
		if edit(c) && last.matches(c) {
			again = append(again, c)
		}
	}
	return again
}

// written holds the newest addition or edit of each object, by service and address. The zero address
// is the service itself. Its size is limited by that of the table, not by the number of changes.
type written map[ipvs.ServiceKey]map[netip.AddrPort]ipvs.Change

func writtenBy(list []ipvs.Change) written {
	w := written{}
	w.add(list)
	return w
}

func (w written) add(list []ipvs.Change) {
	for _, c := range list {
		address, _ := c.Target()
		switch {
		case c.Op == ipvs.DeleteService:
			delete(w, c.Key)
		case c.Op == ipvs.DeleteDestination:
			delete(w[c.Key], address)
			if len(w[c.Key]) == 0 {
				delete(w, c.Key)
			}
		default:
			if w[c.Key] == nil {
				w[c.Key] = map[netip.AddrPort]ipvs.Change{}
			}
			w[c.Key][address] = c
		}
	}
}

// matches reports whether the edit c has the values that were written last.
func (w written) matches(c ipvs.Change) bool {
	address, _ := c.Target()
	last, ok := w[c.Key][address]
	switch {
	case !ok:
		return false
	case c.Op == ipvs.SetService:
		return reflect.DeepEqual(last.Service, c.Service)
	case c.Op == ipvs.SetDestination:
		return reflect.DeepEqual(last.Destination, c.Destination)
	}
	return false
}

// unverified holds repeated edits that the next scan verifies. If the scan finds them missing again,
// the kernel does not keep them.
type unverified struct {
	edits []ipvs.Change
	drift []ipvs.Change // edits that repaired drift if the kernel keeps them
}

// verify compares the edits with the plan of the scan that followed them. It returns the edits that
// are needed again and the repaired drift. It skips services that were modified
// since it began.
func (d unverified) verify(plan []ipvs.Change, modified func(ipvs.ServiceKey) bool) (unsupported, verified []ipvs.Change) {
	if len(d.edits) == 0 {
		return nil, nil
	}
	needed := writtenBy(plan)
	for _, c := range d.edits {
		if !modified(c.Key) && needed.matches(c) {
			unsupported = append(unsupported, c)
		}
	}
	for _, c := range d.drift {
		if !modified(c.Key) && !needed.matches(c) {
			verified = append(verified, c)
		}
	}
	return unsupported, verified
}
