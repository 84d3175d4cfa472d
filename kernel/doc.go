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
package kernel
