package ipvs

// Standing says how a service fares with the results of its health checks.
type Standing struct {
	Servers int  // destinations with a weight; without backups and drained ones
	Healthy int  // those of Servers that pass their checks
	Down    bool // the service is below its quorum
	Backups bool // the backups serve instead of the other destinations
	Ignored bool // all Servers get connections, because too few are healthy; see Health.FailOpen
}

// Standing returns the standing of s. It follows the same rules as Effective.
func (s *Service) Standing(v Verdict, drains Drains) Standing {
	weights := s.weights(drains)
	backups, _, open := s.serving(v, weights)
	standing := Standing{Down: v.Down, Backups: backups}
	for i, d := range s.Destinations {
		switch {
		case d.Backup || weights[i] == 0:
		case v.Share(d.Addr) > 0:
			standing.Servers++
			standing.Healthy++
		default:
			standing.Servers++
			standing.Ignored = open
		}
	}
	return standing
}
