package cluster

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
)

// IsNew reports whether the node with that data directory has never belonged to a cluster. It is false if the
// directory cannot be read, or is damaged. It takes no lock, and changes nothing.
func IsNew(dir string) bool {
	data, err := os.ReadFile(filepath.Join(dir, datadir.IdentityName))
	if errors.Is(err, fs.ErrNotExist) {
		return !datadir.HasLog(dir)
	}

	var rec record
	if err != nil || json.Unmarshal(data, &rec) != nil {
		return false
	}
	return rec.ID != "" && rec.ClusterID == "" && rec.Survivor == ""
}

// abstention returns why this node takes no part in a bootstrap although Config.Expect asks for that, or "".
func (b *base) abstention(rec record) string {
	if rec.ClusterID != "" || b.cfg.Expect == 0 || b.cfg.Abstains == nil {
		return ""
	}
	return b.cfg.Abstains()
}

// abstentions names the peers that abstain from the bootstrap, with their reasons. It returns "" if none does.
func abstentions(peers []hello) string {
	var reasons []string
	for _, h := range peers {
		if h.Abstains != "" {
			reasons = append(reasons, h.Name+" forms no new cluster: "+h.Abstains)
		}
	}

	slices.Sort(reasons)
	return strings.Join(reasons, "; ")
}
