package natrules

import (
	"github.com/ipvs-ha/ipvs-ha/internal/natsets"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Untracked is natsets.Untracked.
func Untracked(s *ipvs.Service) bool { return natsets.Untracked(s) }
