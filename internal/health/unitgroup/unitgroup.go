// Package unitgroup recognizes systemd units that only group other units. Such a unit stays active when their programs
// die, so only its members tell whether they run.
package unitgroup

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/godbus/dbus/v5"
)

const (
	systemd     = "org.freedesktop.systemd1"
	systemdPath = dbus.ObjectPath("/org/freedesktop/systemd1")
)

// A Group is a unit that only groups others.
type Group struct {
	// Members are the services in which the programs run, sorted. systemd forgets a stopped one that nothing wants.
	Members []string
	// Wanted are the services that a start of the unit starts.
	Wanted []string
}

// Find asks systemd about a unit, which need not be active. It returns nil for any other kind of unit, and for one that
// systemd cannot load.
func Find(ctx context.Context, bus *dbus.Conn, unit string) (*Group, error) {
	if !slices.Contains([]string{".service", ".target", ".slice"}, path.Ext(unit)) {
		return nil, nil
	}

	manager := bus.Object(systemd, systemdPath)
	var object dbus.ObjectPath
	if err := manager.CallWithContext(ctx, systemd+".Manager.LoadUnit", 0, unit).Store(&object); err != nil {
		return nil, err
	}
	var all properties
	if err := bus.Object(systemd, object).CallWithContext(ctx, "org.freedesktop.DBus.Properties.GetAll", 0, "").Store(&all); err != nil {
		return nil, err
	}

	members, groups := all.members(unit)
	if len(members) == 0 && all.doesNothing() {
		// Before its first instance is configured, only the template shows what the unit is for.
		template := strings.TrimSuffix(unit, ".service") + "@.service"
		groups = manager.CallWithContext(ctx, systemd+".Manager.GetUnitFileState", 0, template).Err == nil
	}
	if !groups {
		return nil, ctx.Err()
	}
	return &Group{Members: members, Wanted: all.wanted()}, nil
}

// properties are those of a unit on the bus.
type properties map[string]dbus.Variant

// members reports whether the unit only groups others, and which.
func (p properties) members(unit string) (members []string, groups bool) {
	parts, wanted := p.services("ConsistsOf", "BoundBy"), p.wanted()
	switch {
	case p["LoadState"].Value() != "loaded":
		return nil, false
	case path.Ext(unit) == ".slice":
		return p.services("RequiredBy"), true
	case path.Ext(unit) == ".target", p.doesNothing():
		// Its parts are its purpose. What else it wants may only be a precondition.
		members = parts
		if len(parts) == 0 {
			members = wanted
		}
	case p["Type"].Value() == "oneshot" && p["RemainAfterExit"].Value() == true:
		// It may do work of its own, as a firewall does, which other units merely follow.
		instances := strings.TrimSuffix(unit, ".service") + "@"
		members = slices.DeleteFunc(parts, func(part string) bool {
			return !strings.HasPrefix(part, instances) && !slices.Contains(wanted, part)
		})
	}

	// Only BindsTo makes a unit end when another one crashes.
	bound := p.services("BindsTo")
	members = slices.DeleteFunc(members, func(member string) bool { return slices.Contains(bound, member) })
	emptyTarget := path.Ext(unit) == ".target" && len(p.names("BindsTo")) == 0
	return members, len(members) > 0 || emptyTarget
}

func (p properties) wanted() []string { return p.services("Wants", "Requires", "Upholds") }

// doesNothing reports whether the unit is a service that stays active, and whose start runs no real command.
func (p properties) doesNothing() bool {
	commands, _ := p["ExecStart"].Value().([][]any)
	works := func(command []any) bool {
		if len(command) == 0 {
			return true
		}
		program, _ := command[0].(string)
		return path.Base(program) != "true" && path.Base(program) != "echo"
	}
	return p["RemainAfterExit"].Value() == true && !slices.ContainsFunc(commands, works)
}

func (p properties) names(key string) []string {
	names, _ := p[key].Value().([]string)
	return names
}

// services returns the services in these lists of dependencies, sorted.
func (p properties) services(keys ...string) (list []string) {
	for _, key := range keys {
		list = append(list, p.names(key)...)
	}
	list = slices.DeleteFunc(list, func(name string) bool { return path.Ext(name) != ".service" })
	slices.Sort(list)
	return slices.Compact(list)
}
