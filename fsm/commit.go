package fsm

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// commit is a Request that ends a stage: its parts become the services of the new table.
type commit struct {
	stageName
	Sync     *ipvs.Sync     `json:"sync,omitempty"`
	Timeouts *ipvs.Timeouts `json:"timeouts,omitempty"`
	VIPs     *ipvs.VIPs     `json:"vips,omitempty"`
	Groups   ipvs.Groups    `json:"groups,omitempty"`
	Checks   ipvs.Checks    `json:"checks,omitempty"`

	PersistentClients ipvs.PersistentClients `json:"persistent_clients,omitempty"`
}

func (m commit) check(Command) error { return m.stageName.check() }

func (m commit) level() int {
	return Replace{Sync: m.Sync, VIPs: m.VIPs, Groups: m.Groups, Checks: m.Checks, PersistentClients: m.PersistentClients}.level()
}

// apply removes the stage and replaces the table. With an error that matches ErrNotStaged
// it changes nothing, and result.Staged is the number of parts that are present.
func (m commit) apply(s State, c Command, result *Result) (State, error) {
	s, g, err := s.endStage(c.ID, m.stageName, result)
	if err != nil {
		return s, err
	}
	doc, err := g.document()
	if err != nil {
		return s, err
	}
	doc.Sync, doc.Timeouts, doc.VIPs, doc.Groups, doc.Checks = m.Sync, m.Timeouts, m.VIPs, m.Groups, m.Checks
	doc.PersistentClients = m.PersistentClients
	c.Request = doc
	return s.after(c, result)
}

// endStage removes a complete stage from s, and returns it.
func (s State) endStage(id string, name stageName, result *Result) (State, stage, error) {
	at := s.findStage(id, name)
	if at < 0 {
		return s, stage{}, reject(NotStaged, errors.New("no part of the new table is present: the parts were lost, or dropped to make room"))
	}
	g := s.stages[at]
	if len(g.pieces) < g.Parts {
		result.Staged = len(g.pieces)
		return s, stage{}, reject(NotStaged, fmt.Errorf("%d of %d parts of the new table are present", len(g.pieces), g.Parts))
	}
	s.stages = s.without(at)
	if g.sum.String() != g.Sum {
		return s, stage{}, errors.New("the parts of the new table do not match the checksum of the commit")
	}
	return s, g, nil
}

// document joins the pieces.
func (g stage) document() (Replace, error) {
	var doc Replace
	for i, p := range g.pieces {
		services := p.Services
		if p.Continues {
			last := len(doc.Services) - 1
			if last < 0 || len(services) == 0 || services[0].Key != doc.Services[last].Key {
				return Replace{}, fmt.Errorf("part %d of the new table does not continue the last service of the part before", i)
			}
			doc.Services[last].Destinations = slices.Concat(doc.Services[last].Destinations, services[0].Destinations)
			services = services[1:]
		}
		doc.Services = append(doc.Services, services...)
	}
	return doc, nil
}
