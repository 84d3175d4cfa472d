package doctor

import (
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// memoryOf reports what a lack of memory could do to the agent with that process id, as the file system root shows
// it. Many containers allow no protection, so all findings are notes.
func memoryOf(root fs.FS, pid int32) (l findings) {
	process := fmt.Sprintf("proc/%d/", pid)
	status, err := fs.ReadFile(root, process+"status")
	if err != nil {
		l.beyond("", hiddenAgent, inContainer)
		return l
	}
	if after(string(status), "VmLck:") == "0" {
		limit := after(textOf(root, process+"limits"), "Max locked memory")
		l.add(fault.Memory, "", "the agent's program is not locked in memory, so a lack of memory can delay the lease; it may lock %s bytes", limit).
			Remedy = "restart it with LimitMEMLOCK=infinity, as in its systemd unit; in a container: --ulimit memlock=-1"
	}
	if score, err := strconv.Atoi(textOf(root, process+"oom_score_adj")); err == nil && score >= 0 {
		l.add(fault.Memory, "", "the OOM killer may end the agent before other programs: its oom_score_adj is %d", score).
			Remedy = "restart it with OOMScoreAdjust=-900, as in its systemd unit; in a container: --oom-score-adj -900"
	}
	if maySwap(root, process) {
		l.add(fault.Memory, "", "the agent's data may be swapped out, which can delay the lease").
			Remedy = "restart it with MemorySwapMax=0, as in its systemd unit, which needs cgroup v2; or switch swap off"
	}
	return l
}

// maySwap reports whether the host has swap, and no cgroup of the process forbids its use.
func maySwap(root fs.FS, process string) bool {
	if size := after(textOf(root, "proc/meminfo"), "SwapTotal:"); size == "" || size == "0" {
		return false
	}
	for group := path.Join("/", after(textOf(root, process+"cgroup"), "0::")); ; group = path.Dir(group) {
		if textOf(root, path.Join("sys/fs/cgroup", group, "memory.swap.max")) == "0" {
			return false
		}
		if group == "/" {
			return true
		}
	}
}

// textOf returns the content of a file, or "" if it cannot be read.
func textOf(root fs.FS, name string) string {
	text, _ := fs.ReadFile(root, name)
	return strings.TrimSpace(string(text))
}

// after returns the word that follows label at the start of a line, or "".
func after(text, label string) string {
	for line := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(line, label); ok {
			for word := range strings.FieldsSeq(rest) {
				return word
			}
		}
	}
	return ""
}
