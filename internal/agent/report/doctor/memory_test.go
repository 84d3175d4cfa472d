package doctor

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestMemory(t *testing.T) {
	const group = "sys/fs/cgroup/system.slice/ipvs-ha.service/memory.swap.max"
	for name, c := range map[string]struct {
		differs map[string]string
		want    string // in the only finding; "": none
	}{
		"under the unit":        {},
		"a small limit":         {map[string]string{"proc/7/status": "Name:\tipvs-ha\nVmLck:\t       0 kB\n"}, "it may lock 8388608 bytes"},
		"no score":              {map[string]string{"proc/7/oom_score_adj": "0\n"}, "OOM killer"},
		"swap":                  {map[string]string{group: "max\n"}, "swapped out"},
		"swap and cgroup v1":    {map[string]string{"proc/7/cgroup": "4:memory:/system.slice/ipvs-ha.service\n"}, "swapped out"},
		"a slice without swap":  {differs: map[string]string{group: "max\n", "sys/fs/cgroup/system.slice/memory.swap.max": "0\n"}},
		"a machine has no swap": {differs: map[string]string{group: "max\n", "proc/meminfo": "SwapTotal:  0 kB\n"}},
	} {
		root := fstest.MapFS{}
		for _, files := range []map[string]string{{
			"proc/7/status": "Name:\tipvs-ha\nVmLck:\t   33000 kB\n", "proc/7/limits": "Max locked memory   8388608   8388608   bytes\n",
			"proc/7/oom_score_adj": "-900\n", "proc/7/cgroup": "0::/system.slice/ipvs-ha.service\n",
			"proc/meminfo": "MemTotal: 9 kB\nSwapTotal:  1024 kB\n", group: "0\n",
		}, c.differs} {
			for file, text := range files {
				root[file] = &fstest.MapFile{Data: []byte(text)}
			}
		}
		l := memoryOf(root, 7)
		if c.want == "" && len(l) == 0 {
			continue
		}
		if c.want == "" || len(l) != 1 || !strings.Contains(l[0].Message, c.want) || l[0].Severity != api.Note || l[0].Remedy == "" {
			t.Errorf("%s: %+v, want a note with %q", name, l, c.want)
		}
	}
}
