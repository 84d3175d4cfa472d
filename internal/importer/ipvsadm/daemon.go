package ipvsadm

import (
	"math"
	"net/netip"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// setDaemon records an option of a sync daemon. It returns false if the option is not one.
func (p *parser) setDaemon(option, value string) (bool, error) {
	d := &p.command.Daemon
	var err error
	switch option {
	case "mcast-interface":
		d.Interface = value
	case "syncid":
		err = within(value, 0, 255, "syncid", &d.SyncID)
	case "sync-maxlen":
		err = within(value, 1, math.MaxUint16-20-8, "sync-maxlen", &d.MaxLen)
	case "mcast-port":
		err = within(value, 1, math.MaxUint16, "mcast-port", &d.Port)
	case "mcast-ttl":
		err = within(value, 1, 255, "mcast-ttl", &d.TTL)
	case "mcast-group":
		group, parseErr := netip.ParseAddr(value)
		if parseErr != nil || !group.IsMulticast() || group.Zone() != "" {
			family := ipvs.IPv4
			if strings.Contains(value, ":") {
				family = ipvs.IPv6
			}
			err = usagef("invalid %s mcast-group `%s'", family, value)
		}
		d.Group = group
	default:
		return false, nil
	}
	return true, err
}
