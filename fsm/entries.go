package fsm

import (
	"encoding/json"
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxEnvelope bounds the size of a part without its services, in bytes.
const maxEnvelope = 1 << 10

// Entries returns c as one or more log entries. Propose them in order, each after the
// previous one is committed. Only a new table or a restore can have several: parts, and a last entry that
// commits them. The error is a *Rejection.
func (c Command) Entries() ([][]byte, error) { return c.entries(MaxCommandSize) }

func (c Command) entries(limit int) ([][]byte, error) {
	if r, ok := c.Request.(restore); ok && r.backup != nil {
		return r.entries(c, limit)
	}
	table, ok := c.Request.(Replace)
	if !ok {
		entry, err := c.encode(limit)
		return [][]byte{entry}, err
	}
	if c.V == 0 {
		c.V = Version
	}
	if err := c.check(); err != nil {
		return nil, err
	}
	parts, err := split(table.Services, limit-maxEnvelope)
	if err != nil {
		return nil, reject(Invalid, err)
	}
	if len(parts) == 1 {
		if entry, err := c.encode(limit); err == nil {
			return [][]byte{entry}, nil
		}
	}
	entries, name, err := c.encodeParts(parts, limit)
	if err != nil {
		return nil, err
	}
	size := 0
	for _, entry := range entries {
		size += len(entry)
	}
	if len(parts) > maxParts || size > maxStaged {
		return nil, reject(Invalid, fmt.Errorf("%w: the new table has %d bytes in %d log entries, the limits are %d and %d", ErrTooLarge, size, len(parts), maxStaged, maxParts))
	}
	c.Request = commit{
		stageName: name, Sync: table.Sync, Timeouts: table.Timeouts, VIPs: table.VIPs, Groups: table.Groups, Checks: table.Checks,
		PersistentClients: table.PersistentClients,
	}
	last, err := c.marshal(limit)
	return append(entries, last), err
}

// encodeParts names and numbers the parts of c, and returns their log entries.
func (c Command) encodeParts(parts []*part, limit int) ([][]byte, stageName, error) {
	name := stageName{Parts: len(parts)}
	var sum digest
	for _, p := range parts {
		sum = p.chain(sum)
	}
	name.Sum = sum.String()
	var entries [][]byte
	for i, p := range parts {
		p.stageName, p.Number = name, i
		entry, err := Command{V: Version, ID: c.ID, By: c.By, Request: *p}.marshal(limit)
		if err != nil {
			return nil, name, err
		}
		entries = append(entries, entry)
	}
	return entries, name, nil
}

// split encodes services as one or more parts of at most limit bytes.
func split(services []ipvs.Service, limit int) ([]*part, error) {
	p := packer{limit: limit}
	for _, s := range services {
		text, err := json.Marshal(s)
		if err != nil {
			return nil, fmt.Errorf("encode %s: %w", s.Key, err)
		}
		if len(text)+2 <= limit {
			p.add(text, false)
		} else if err := p.addLarge(s); err != nil {
			return nil, fmt.Errorf("encode %s: %w", s.Key, err)
		}
	}
	p.flush()
	return p.parts, nil
}

// packer fills parts.
type packer struct {
	limit     int // bytes of a part's services
	parts     []*part
	text      []byte // the services of the unfinished part, without the closing bracket
	continues bool   // part.Continues of the unfinished part
}

// add puts an encoded service into the unfinished part, or into a new part if it does not
// fit.
func (p *packer) add(text []byte, continues bool) {
	if continues || len(p.text)+len(text)+2 > p.limit {
		p.flush()
		p.continues = continues
	}
	separator := byte(',')
	if len(p.text) == 0 {
		separator = '['
	}
	p.text = append(append(p.text, separator), text...)
}

// addLarge spreads the destinations of a service over several parts.
func (p *packer) addLarge(s ipvs.Service) error {
	rest := s.Destinations
	settings := s
	settings.Destinations = nil
	head, err := json.Marshal(settings)
	if err != nil {
		return err
	}
	for first := true; first || len(rest) > 0; first = false {
		n, size := 0, len(head)+len(`,"destinations":[]`)+2
		for n < len(rest) {
			text, err := json.Marshal(rest[n])
			if err != nil {
				return err
			}
			if size += len(text) + 1; size > p.limit && n > 0 {
				break
			}
			n++
		}
		settings.Destinations, rest = rest[:n], rest[n:]
		text, err := json.Marshal(settings)
		if err != nil {
			return err
		}
		p.add(text, !first)
	}
	return nil
}

// flush finishes the unfinished part. It keeps an empty part only if there is no other.
func (p *packer) flush() {
	if len(p.text) == 0 {
		if len(p.parts) > 0 {
			return
		}
		p.text = []byte{'['}
	}
	p.parts = append(p.parts, &part{Continues: p.continues, Services: append(p.text, ']')})
	p.text, p.continues = nil, false
}
