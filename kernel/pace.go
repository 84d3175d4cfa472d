package kernel

import (
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TableOption configures Client.Table.
type TableOption func(*TableOptions)

// TableOptions is the result of several options. Only other implementations of Table need it.
type TableOptions struct {
	Rest    int           // see Rest
	Traffic *ipvs.Traffic // see Traffic; nil: the counters are not wanted
}

// OptionsOf returns the result of opts.
func OptionsOf(opts ...TableOption) TableOptions {
	var o TableOptions
	for _, opt := range opts {
		opt(&o)
	}
	return o
}

// Traffic makes Table also return the counters of all services and destinations, in to. The kernel sends
// them in the same messages, so they cost no extra request. After an error, to is incomplete.
func Traffic(to *ipvs.Traffic) TableOption {
	return func(o *TableOptions) { o.Traffic = to }
}

// Rest makes Table pause after each part of about 200 destinations, for the given multiple of
// the time that the part took, at most 1 s. A background reader then leaves the processors,
// and the kernel's single lock for all of IPVS, to others most of the time.
func Rest(times int) TableOption {
	return func(o *TableOptions) { o.Rest = times }
}

const longestRest = time.Second

// pace slows a reader down.
type pace struct {
	times int
	began time.Time // start of the current part
	size  int       // bytes of the current part so far
}

// read counts n bytes of replies, and pauses at the end of each part. It returns the error of
// ctx if ctx ends during the pause.
func (p *pace) read(ctx context.Context, n int) error {
	p.size += n
	if p.times == 0 || p.size < chunkSize {
		return nil
	}
	if !notify.Sleep(ctx, min(time.Duration(p.times)*time.Since(p.began), longestRest)) {
		return ctx.Err()
	}
	p.size, p.began = 0, time.Now()
	return nil
}
