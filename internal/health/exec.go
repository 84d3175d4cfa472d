package health

import (
	"context"
	"errors"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func askExec(c *ipvs.ExecCheck, commands Runner) question {
	return func(ctx context.Context, a *attempt) error {
		if commands == nil {
			return noResult{errors.New("this director runs no commands for health checks")}
		}
		a.note("run %s", c.Run)
		share, weight, err := runCommand(ctx, commands, c, a.target.Address)
		if remedy := command.Remedy(err); remedy != "" {
			a.note("%s", remedy)
		}
		switch {
		case err != nil:
			return err
		case share == 0:
			return errors.New("the command sets the weight to 0%")
		}
		a.grant = grant{min(share, 100), min(max(weight, 0), ipvs.MaxReportedWeight)}
		return nil
	}
}

func runCommand(ctx context.Context, commands Runner, c *ipvs.ExecCheck, server netip.AddrPort) (share uint8, weight int32, err error) {
	if !c.AbsoluteWeight {
		share, err = commands.Run(ctx, c.Run, c.Args, server)
		return share, 0, err
	}

	weigher, can := commands.(Weigher)
	if !can {
		return 0, 0, noResult{errors.New("this director runs no commands with absolute_weight")}
	}
	return weigher.Weigh(ctx, c.Run, c.Args, server)
}
