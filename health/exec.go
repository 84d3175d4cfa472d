package health

import (
	"context"
	"errors"

	"github.com/ipvs-ha/ipvs-ha/health/command"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func askExec(c *ipvs.ExecCheck, commands Runner) question {
	return func(ctx context.Context, a *attempt) error {
		if commands == nil {
			return noResult{errors.New("this director runs no commands for health checks")}
		}
		a.note("run %s", c.Run)
		share, err := commands.Run(ctx, c.Run, c.Args, a.target.Address)
		if remedy := command.Remedy(err); remedy != "" {
			a.note("%s", remedy)
		}
		switch {
		case err != nil:
			return err
		case share == 0:
			return errors.New("the command sets the weight to 0%")
		}
		a.share = min(share, 100)
		return nil
	}
}
