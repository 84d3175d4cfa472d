package traffic

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// slowKernel takes a moment for each read, and counts the reads.
type slowKernel struct {
	*memkernel.Kernel
	reads int
	err   error
}

func (k *slowKernel) Table(_ context.Context, opts ...kernel.TableOption) (ipvs.Table, error) {
	time.Sleep(100 * time.Millisecond)
	k.reads++
	*kernel.OptionsOf(opts...).Traffic = ipvs.Traffic{ipvs.ServiceMarked(ipvs.IPv4, uint32(k.reads)): {}}
	return ipvs.Table{}, k.err
}

// TestSampler: a small table is read at most once a second, and a large one never.
func TestSampler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &slowKernel{Kernel: memkernel.New()}
		s := &sampler{kernel: k, turn: make(chan struct{}, 1)}
		scan := reconcile.Status{LastFull: time.Now()}
		if traffic, read := s.all(t.Context(), maxSampled+1, scan); traffic != nil || !read.Equal(scan.LastFull) || k.reads != 0 {
			t.Errorf("a large table: %v of %s after %d reads", traffic, read, k.reads)
		}
		for range 10 { // concurrently
			go func() {
				if traffic, read := s.all(t.Context(), 1, scan); len(traffic) != 1 || time.Since(read) > sampleInterval {
					t.Errorf("%v of %s", traffic, read)
				}
			}()
		}
		time.Sleep(sampleInterval / 2)
		synctest.Wait()
		if k.reads != 1 {
			t.Errorf("%d reads for 10 requests at the same time, want 1", k.reads)
		}
		time.Sleep(sampleInterval)
		if s.all(t.Context(), 1, scan); k.reads != 2 {
			t.Errorf("%d reads after another second, want 2", k.reads)
		}
		time.Sleep(sampleInterval)
		k.err = errors.New("busy")
		scan.LastFull = time.Now()
		if traffic, read := s.all(t.Context(), 1, scan); traffic != nil || !read.Equal(scan.LastFull) || k.reads != 3 {
			t.Errorf("the kernel does not answer: %v of %s after %d reads, want those of the newer scan", traffic, read, k.reads)
		}
	})
}
