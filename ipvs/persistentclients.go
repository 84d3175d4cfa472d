package ipvs

import "fmt"

// PersistentClients says where the clients of a persistent service go while their destination is drained, weightless
// or deleted with a delay. It is a setting of the table, because a kernel has one switch for all services. The zero
// value means that a document omits the key.
type PersistentClients string

// The values of PersistentClients.
const (
	// ClientsMove gives them another destination at their next connection. It is the default.
	ClientsMove PersistentClients = "move"
	// ClientsStay turns away only new clients.
	ClientsStay PersistentClients = "stay"
)

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *PersistentClients) UnmarshalText(b []byte) error {
	if err := PersistentClients(b).check(); err != nil {
		return err
	}
	*p = PersistentClients(b)
	return nil
}

func (p PersistentClients) check() error {
	if p != ClientsMove && p != ClientsStay {
		return fmt.Errorf("%q is not move or stay", string(p))
	}
	return nil
}

// StayIn reports whether a destination of s keeps its persistent clients at weight 0. s may be nil.
func (p PersistentClients) StayIn(s *Service) bool {
	return p == ClientsStay && s != nil && s.Persistence.Timeout != 0
}

// checkService reports a setting of s that would leave clients with a failed destination.
func (p PersistentClients) checkService(s *Service) error {
	var f fields
	if p.StayIn(s) && s.Health.WhenDown == WhenDownDrain {
		f.addf("health.when_down", "drain would keep persistent clients on a failed server, because the table has persistent_clients: stay; remove one of the two keys")
	}
	return f.err()
}

// PersistentClients returns ClientsMove or ClientsStay.
func (t Table) PersistentClients() PersistentClients {
	if t.stay {
		return ClientsStay
	}
	return ClientsMove
}
