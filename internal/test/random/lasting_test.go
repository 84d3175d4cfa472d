package random

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"time"
)

// forever turns a plan into that of one cluster for the whole campaign. A leak shows only in a process that lives
// long, so no action ends the agent of the first director, and there are no stories.
func (p plan) forever() plan {
	p.lasting, p.episodes, p.maxStalls = true, math.MaxInt, max(p.maxStalls, time.Until(p.until)/2)
	return p
}

// mortal reports whether an action may end the host's agent.
func (h *host) mortal() bool { return h.running() && !h.spared }

// logUsage prints what the spared agent uses. The cluster must be whole, so that the lines can be compared.
func (r *run) logUsage() {
	if !r.lasting {
		return
	}
	h := r.hosts[0]
	text, err := h.get("/metrics")
	r.must(err)
	metric := func(name string) float64 {
		found := regexp.MustCompile(`(?m)^` + name + `\{.*\} (\S+)$`).FindSubmatch(text)
		if found == nil {
			r.must(fmt.Errorf("%s has no metric %s", h, name))
		}
		value, err := strconv.ParseFloat(string(found[1]), 64)
		r.must(err)
		return value
	}
	r.t.Logf("usage of %s (pid %d, active: %t) after %s and %d steps: %.1f MiB resident, %.1f MiB of heap, %.0f goroutines, %.0f files",
		h, h.agent.Process.Pid, h == r.owner, time.Since(r.began).Round(time.Second), r.steps,
		metric("process_resident_memory_bytes")/(1<<20), metric("go_memstats_heap_alloc_bytes")/(1<<20),
		metric("go_goroutines"), metric("process_open_fds"))
}
