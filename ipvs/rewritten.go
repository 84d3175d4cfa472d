package ipvs

import "iter"

// Rewritten returns t with these services in place of those with the same keys. It does not validate them, so the result
// is only for a kernel. The caller must not modify the services afterwards.
func (t Table) Rewritten(services iter.Seq[*Service]) Table {
	var changed []touched
	for s := range services {
		changed = append(changed, touched{t.Service(s.Key), s})
	}
	return t.withServices(changed)
}
