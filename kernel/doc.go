// Package kernel configures Linux IPVS over generic netlink. It supports every command and
// attribute of linux/ip_vs.h, including the connection sync daemons.
//
// A [Client] edits services and destinations in place. Only a change of their identity needs
// a delete and an add. The values have the types of package ipvs. The package refuses values
// that the kernel would silently misread, such as an IPv4-mapped address. The kernel checks
// everything else, and an [OpError] explains its refusal.
//
// The kernel does not report changes to IPVS, so they can only be found by reading the table.
// IPVS_CMD_SET_INFO is defined in the header, but no kernel implements it.
//
// Every command, including reads, needs CAP_NET_ADMIN in the initial user namespace. Dial
// loads the ip_vs module if modprobe can (Linux 5.15).
//
// Out of scope: deciding what a table should contain, copying connections, sysctls, and
// the old setsockopt interface.
//
// # Defaults
//
// A Client does not apply the defaults of ipvsadm and of table files:
//
//   - A service must name its scheduler, or the error matches [ipvs.ErrInvalid].
//     [ipvs.Service.Normalize] fills in [ipvs.DefaultScheduler].
//   - A destination without Forward and Weight has [ipvs.Masq] and weight 0, and so gets no
//     connections. [ipvs.DefaultDestination] has ipvsadm's values.
//   - A sync daemon must name its State and Interface.
//
// Other zero values mean what package ipvs says. Persistence without a netmask or prefix is for
// single addresses, the kernel chooses a daemon's MaxLen, Group, Port and TTL, and
// [Client.SetTimeouts] leaves a timeout as it is.
package kernel
