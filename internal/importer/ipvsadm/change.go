package ipvsadm

import (
	"cmp"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Change returns the table change that c makes. The verb must be one that adds, edits or deletes
// a service or a real server. have is the table's service with the key of c, or nil if it has none.
//
// Like ipvsadm, an edit replaces all settings, including those that the command line leaves out. It keeps
// what ipvsadm does not know: names, comments, health checks, source NAT.
//
// The error is an *Error, with the message that ipvsadm prints when the kernel refuses the change. A
// table may refuse the change for other reasons.
func (c *Command) Change(have *ipvs.Service) (ipvs.Change, error) {
	change := ipvs.Change{Key: c.Service.Key}
	if err := c.checkPresence(have); err != nil {
		return change, err
	}
	switch c.Verb {
	case AddService, EditService:
		s := c.Service
		if !slices.Contains(ipvs.Schedulers(), s.Scheduler) || s.Persistence.Engine != "" && s.Persistence.Engine != "sip" {
			return change, refused("Scheduler or persistence engine not found")
		}
		change.Op, change.Service = ipvs.AddService, &s
		if c.Verb == EditService {
			change.Op = ipvs.SetService
			s.Name, s.Comment, s.NoVIP, s.Checks, s.Health = have.Name, have.Comment, have.NoVIP, have.Checks, have.Health
			s.DeleteDelay = have.DeleteDelay
			s.SNAT = have.SNAT
		}
	case DeleteService:
		change.Op = ipvs.DeleteService
	case AddServer, EditServer:
		d := c.Destination
		change.Op, change.Destination = ipvs.AddDestination, &d
		if c.Verb == EditServer {
			old, _ := have.Destination(d.Addr)
			change.Op = ipvs.SetDestination
			d.Name, d.Comment, d.Checks, d.Backup = old.Name, old.Comment, old.Checks, old.Backup
		}
	case DeleteServer:
		change.Op, change.Address = ipvs.DeleteDestination, c.Destination.Addr
	default:
		return change, usagef("%s does not change a service", c.Verb)
	}
	return change, nil
}

// checkPresence returns an error if c adds an object that exists, or changes one that does not
// exist.
func (c *Command) checkPresence(have *ipvs.Service) error {
	if !c.Verb.hasServer() {
		switch {
		case c.Verb == AddService && have != nil:
			return refused("Service already exists")
		case c.Verb != AddService && have == nil:
			return refused("No such service")
		}
		return nil
	}
	if have == nil {
		return refused("Service not defined")
	}
	switch _, exists := have.Destination(c.Destination.Addr); {
	case c.Verb == AddServer && exists:
		return refused("Destination already exists")
	case c.Verb != AddServer && !exists:
		return refused("No such destination")
	}
	return nil
}

// MergeTimeouts returns have with the timeouts that c sets.
func (c *Command) MergeTimeouts(have ipvs.Timeouts) ipvs.Timeouts {
	return ipvs.Timeouts{
		TCP:    cmp.Or(c.Timeouts.TCP, have.TCP),
		TCPFin: cmp.Or(c.Timeouts.TCPFin, have.TCPFin),
		UDP:    cmp.Or(c.Timeouts.UDP, have.UDP),
	}
}
