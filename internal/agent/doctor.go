package agent

import (
	"context"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/doctor"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// An Examination says what Examine looks at.
type Examination struct {
	Config  string         // path of the configuration
	Socket  string         // path of the agent's socket, if the configuration cannot be read
	Table   *ipvs.Document // nil: the cluster's
	Wait    time.Duration  // for an agent or another Examine to answer on the other hosts
	Version string         // of this program
}

// An Area is a group of checks. Its findings with the code "unchecked" are the checks that could not be made.
type Area struct {
	Name     string      `json:"name"`
	Findings []api.Fault `json:"findings"`
	Facts    []string    `json:"facts,omitempty"` // that are not judged, such as the owner of each group
}

// Examine checks this host, the ways to the other members and the real servers, whether or not an agent runs. It
// changes nothing. While no agent runs, it listens on the cluster's ports. It fails only for an invalid table, or
// when ctx ends.
func Examine(ctx context.Context, e Examination) ([]Area, error) {
	found, err := doctor.Run(ctx, doctor.Options(e), Check)
	var areas []Area
	for _, a := range found {
		areas = append(areas, Area{a.Name, append([]api.Fault{}, a.Findings...), a.Facts})
	}
	return areas, err
}

// Warnings returns the interfaces, addresses and programs that cfg names and this host lacks, and a missing
// cluster.secret_file. They are no errors: things may come later, or the configuration may be for another host.
func Warnings(cfg configs.Config) []api.Fault {
	return slices.Concat(doctor.Interfaces(cfg), doctor.Programs(cfg), doctor.Secret(cfg))
}
