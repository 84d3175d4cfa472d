package agent_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

func TestEventsOfAStoppedMember(t *testing.T) {
	t.Parallel()
	testenv.Need(t, testenv.Slow)
	cfgs := configure(t, 3)
	begin := func(i int) *node { return run(t, cfgs[i], agent.Options{Kernel: memkernel.New()}) }
	asked, preference := begin(0), 50
	begin(1)
	// A copy shows only once its member is gone, so the member gets another life if the first was too short.
	await(t, "a copy of the events of d3", func(ctx context.Context) error {
		mortal := begin(2)
		await(t, "all members", func(ctx context.Context) error { return asked.settled(ctx, len(cfgs)) })
		preference++
		if _, err := asked.client.Configure(ctx, asked.name, api.MemberSettings{Preference: &preference}); err != nil {
			return err
		}
		time.Sleep(2 * time.Second) // an agent copies a second after an event of its own
		mortal.stop()
		got, err := asked.client.Events(ctx, api.EventQuery{Node: mortal.name})
		if err != nil || len(got.Silent) != 1 || len(got.Events) == 0 {
			return fmt.Errorf("%+v, %v", got, err)
		}
		return nil
	})
}
