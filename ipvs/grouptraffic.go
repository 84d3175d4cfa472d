package ipvs

// Spread reports whether the traffic of a service may pass any director, not only the active one. A firewall mark
// may stand for the address of a group.
func (t Table) Spread(key ServiceKey) bool {
	return len(t.groups) > 0 && (key.FWMark != 0 || t.GroupOf(key.Addr) != nil)
}

// GroupRates returns the sum of the rates of each group's services, by the group's name. It leaves out a group if
// traffic, which has the keys of a kernel, has none of its services.
func (t Table) GroupRates(traffic Traffic) map[string]Rates {
	if len(t.groups) == 0 {
		return nil
	}
	sums := map[string]Rates{}
	for key, one := range traffic {
		if g := t.GroupOf(t.WrittenKey(key).Addr); g != nil {
			s, r := sums[g.Name], one.Rates
			sums[g.Name] = Rates{s.Connections + r.Connections, s.InPackets + r.InPackets, s.OutPackets + r.OutPackets, s.InBytes + r.InBytes, s.OutBytes + r.OutBytes}
		}
	}
	return sums
}
