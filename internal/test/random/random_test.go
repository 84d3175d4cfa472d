package random

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestRandomShort is part of make test-all. Between them, its seeds have most features.
func TestRandomShort(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	until := time.Now().Add(35 * time.Second)
	var clusters sync.WaitGroup
	for size, seed := range map[int]uint64{2: 24, 3: 20, 7: 7} {
		p := plan{size: size, seed: seed, episodes: 2, until: until, hold: time.Second, maxStalls: 10 * time.Minute, short: true, repeat: "make random-short"}
		clusters.Go(func() { t.Run(fmt.Sprint(size), p.run) })
	}
	clusters.Wait()
}

func TestRandomLong(t *testing.T) {
	minutes := testenv.Given(t, "IPVS_HA_MINUTES", "make random")
	testenv.Need(t, testenv.Netns)
	campaign(t, "random", minutes, false)
}

func TestRandomWithIPVS(t *testing.T) {
	minutes := testenv.Given(t, "IPVS_HA_MINUTES", "make random-ipvs")
	testenv.Need(t, testenv.IPVS)
	lab.HurryPackets(t)
	campaign(t, "random-ipvs", minutes, true)
}

// campaign runs clusters of all sizes side by side, each size with one seed after the other.
func campaign(t *testing.T, target, minutes string, ipvs bool) {
	length, err := time.ParseDuration(minutes + "m")
	if err != nil {
		t.Fatalf("MINUTES: %v", err)
	}
	first := uint64(time.Now().Unix() % 1e6 * 1000)
	if text := os.Getenv("IPVS_HA_SEED"); text != "" {
		if first, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("SEED: %v", err)
		}
	}
	only := strings.Fields(os.Getenv("IPVS_HA_ACTIONS"))
	for _, name := range only {
		if !slices.ContainsFunc(slices.Concat(actions, stories, loanStories, serverActions), func(a action) bool { return a.name == name }) {
			t.Fatalf("ACTIONS: %s is neither an action nor a story", name)
		}
	}
	wishes := strings.Fields(os.Getenv("IPVS_HA_FEATURES"))
	for _, wish := range wishes {
		if !slices.ContainsFunc(features, func(f feature) bool { return f.name == strings.TrimPrefix(wish, "no-") }) {
			t.Fatalf("FEATURES: %s names no feature", wish)
		}
	}
	lasting := strings.Fields(os.Getenv("IPVS_HA_LASTING"))
	if len(lasting) > 0 && length <= 0 {
		t.Fatal("LASTING needs MINUTES above 0")
	}
	sizes := slices.Concat(lasting, strings.Fields(os.Getenv("IPVS_HA_SIZES")))
	if len(sizes) == 0 || slices.ContainsFunc(sizes, func(s string) bool { return s != "2" && s != "3" && s != "7" }) {
		t.Fatalf("SIZES and LASTING: %q: use some of 2, 3 and 7", sizes)
	}
	var lanes sync.WaitGroup
	for i, size := range sizes {
		p := plan{seed: first, episodes: 6, hold: 3 * time.Second, maxStalls: 10 * time.Minute, ipvs: ipvs, only: only, wishes: wishes}
		p.size, _ = strconv.Atoi(size)
		p.lenient = !testenv.Offered(testenv.Full)
		if length > 0 {
			p.until = time.Now().Add(length)
		}
		name, again := size, "MINUTES=0 SIZES="+size
		if i < len(lasting) {
			p, name, again = p.forever(), "lasting-"+size, "MINUTES="+minutes+" SIZES= LASTING="+size
		}
		lanes.Go(func() {
			for ; p.seed == first || time.Now().Before(p.until); p.seed++ {
				p.repeat = fmt.Sprintf("make %s %s SEED=%d", target, again, p.seed)
				if len(only) > 0 {
					p.repeat += fmt.Sprintf(" ACTIONS='%s'", strings.Join(only, " "))
				}
				if len(wishes) > 0 {
					p.repeat += fmt.Sprintf(" FEATURES='%s'", strings.Join(wishes, " "))
				}
				t.Run(fmt.Sprintf("%s-%d", name, p.seed), p.run)
			}
		})
	}
	lanes.Wait()
}
