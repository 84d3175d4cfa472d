package turn

import (
	"context"
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

const forceAdvice = "if the command repairs that, add --force"

// checkRestart returns an error if this node would not return after a restart.
func (t *Turn) checkRestart(ctx context.Context, status api.Status) error {
	if t.CheckRestart == nil || status.AnsweredBy == "" {
		return nil
	}
	if err := t.CheckRestart(ctx, status); err != nil {
		return absentError{fmt.Errorf("a restart would fail: %w\n%s", err, forceAdvice)}
	}

	// Only the agent sees into its sandbox. It may not have noticed a repair yet, so this is worth waiting for.
	if f := faultOf(t.own(status).Faults, fault.RestartFails); f != nil {
		return fmt.Errorf("its agent says that %s; %s", f.Message, forceAdvice)
	}
	return nil
}
