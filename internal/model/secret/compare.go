package secret

import (
	"bytes"
	"slices"
)

// Equal reports whether s and o have the same secrets in the same order. Each may be nil, for none.
func (s *Secret) Equal(o *Secret) bool { return slices.EqualFunc(s.lines(), o.lines(), bytes.Equal) }

// Overlaps reports whether s and o have a secret in common. Each may be nil, for none.
func (s *Secret) Overlaps(o *Secret) bool {
	return slices.ContainsFunc(s.lines(), func(line []byte) bool {
		return slices.ContainsFunc(o.lines(), func(other []byte) bool { return bytes.Equal(line, other) })
	})
}

func (s *Secret) lines() [][]byte {
	if s == nil {
		return nil
	}
	return s.secrets
}
