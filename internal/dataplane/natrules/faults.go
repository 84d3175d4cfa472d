package natrules

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/natsets"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// Faults returns why services lack their rules or sysctls, and what else is wrong. The faults have no time. unfit is
// always empty, because package needs has what the host must offer.
func (k *Keeper) Faults() (refused, unfit, warnings []fault.Fault) {
	t := k.rules.table
	warn := func(err error, remedy string) {
		if err != nil {
			warnings = append(warnings, fault.Fault{Code: fault.NATUpkeep, Message: firstLine(err), Remedy: remedy})
		}
	}
	if errors.Is(k.restoreErr, errCrowded) {
		warnings = append(warnings, fault.Fault{Code: fault.NATTuning, Message: errCrowded.Error(), Remedy: "the agent restores it when they are fewer"})
	} else {
		warn(k.restoreErr, "make /proc/sys writable for the agent")
	}
	if k.lacking.optional.cause != nil {
		warnings = append(warnings, k.lacking.optional.fault(fault.NATTuning, "snat works better with"))
	}
	if t.UsesSNAT() {
		warn(k.entriesErr, "load the kernel modules nf_conntrack_netlink (CONFIG_NF_CT_NETLINK) and "+module("nft_limit"))
		if k.flooded {
			warnings = append(warnings, fault.Fault{
				Code: fault.ConntrackFull, Message: "services with snat drop new connections, because so many arrive that they could fill the conntrack table",
			})
		}
	}
	if k.anchorErr != nil {
		warn(fmt.Errorf("a reload of the firewall can break connections, because the agent cannot add the nftables tables %s: %w", anchorName, k.anchorErr),
			"stop any other agent on this host; the agent tries again")
	}
	warnings = append(warnings, k.firewalldFaults()...)
	if !k.needsRules() && k.rulesErr != nil {
		warn(fmt.Errorf("remove the nftables tables %s: %w", TableName, k.rulesErr), "")
		return nil, nil, warnings
	}
	if k.rulesErr == nil && k.lacking.required.cause == nil && len(k.rules.tally.LeftOut()) == 0 {
		return nil, nil, warnings
	}
	rules, sysctls := k.rulesFault(), k.lacking.required.fault(fault.NATRules, "snat needs")
	for s := range t.Services() {
		of := func(f fault.Fault) fault.Fault {
			f.Service, f.Object = s.Key, s.Key.String()
			return f
		}
		snat := !s.SNAT.IsZero()
		if k.rules.tally.Lacks(s.Key) {
			refused = append(refused, of(noRoom))
		} else if k.rulesErr != nil && (snat || s.Key.IsList()) {
			refused = append(refused, of(rules))
		} else if k.lacking.required.cause != nil && snat {
			refused = append(refused, of(sysctls))
		}
	}
	return refused, nil, warnings
}

// firewalldFaults says why services lack their exemptions. That makes no director unfit, because droute still works.
func (k *Keeper) firewalldFaults() []fault.Fault {
	f := k.rulesFault()
	if out := k.rules.exempt.LeftOut(); len(out) > 0 {
		f.Message = fmt.Sprintf("has no room for %s among its %d set elements", shorten.SomeOf(out), maxExempt)
		f.Remedy = "use fewer ranges of ports, or fewer servers with masq"
	}
	if f.Message == "" || k.rules.exempt.Demand() == 0 {
		return nil
	}
	return []fault.Fault{{Code: fault.Firewall, Message: "firewalld drops packets of services as invalid, because the agent " + f.Message, Remedy: f.Remedy}}
}

var noRoom = fault.Fault{
	Code: fault.NATRules, Remedy: natsets.Remedy,
	Message: fmt.Sprintf("has no nftables rules, because the table needs more than the limit of %d set elements", natsets.MaxElements),
}

func (k *Keeper) rulesFault() fault.Fault {
	f := fault.Fault{Code: fault.NATRules, Remedy: "see the kernel's log; the agent tries again"}
	cause := k.rulesErr
	switch {
	case cause == nil:
		return f
	case errors.As(cause, new(missingModules)):
		f.Remedy = moduleRemedy
	case errors.Is(cause, os.ErrPermission):
		f.Remedy = fault.Capability.Rule().Remedy
	}
	f.Message = "cannot install the nftables rules: " + firstLine(cause)
	return f
}

// firstLine returns the first of several errors. The library has one for each part of a transaction.
func firstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}

func (e sysctlError) fault(code fault.Code, subject string) fault.Fault {
	f := fault.Fault{Code: code, Message: fmt.Sprintf("%s the sysctls%s: %v", subject, e.assignments, e.cause)}
	f.Remedy = "make /proc/sys writable for the agent"
	if errors.Is(e.cause, errSysctlsOff) {
		f.Remedy = "set reconcile.sysctls to true and restart the agent"
	}
	f.Remedy += ", or run"
	if e.global {
		f.Remedy += " (for the size of the table, in the host's first network namespace)"
	}
	f.Remedy += ": sysctl -w" + e.assignments
	return f
}
