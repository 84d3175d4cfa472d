package status

import "github.com/ipvs-ha/ipvs-ha/internal/api"

// TrackDifferences returns the faults that status would list for directors with these names and tracks.
func TrackDifferences(directors []api.NodeStatus) (list []api.Fault) {
	for _, n := range directors {
		for _, f := range trackFaults(n, directors) {
			f.Nodes = []string{n.Name}
			list = join(list, f)
		}
	}
	return list
}
