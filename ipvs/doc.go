// Package ipvs defines the values of Linux IPVS: virtual services, their destinations,
// connection sync daemons and timeouts. It validates them and compares tables.
//
// The package does no I/O, reads no clock and starts no goroutines. Package kernel exchanges
// the values with a kernel.
//
// A Table is immutable, and shares its unchanged services with the table that it was made from. A
// history of tables therefore costs little memory.
//
// # Defaults
//
// A Table gives [DefaultScheduler] to a service that names none, by [Service.Normalize]. Package
// kernel does not, and refuses that service.
//
// Only decoding applies [DefaultDestination]. In Go, a [Destination] with nothing but an address
// has [Masq] and weight 0, and so gets no connections. Set Forward and Weight.
//
// # The effective table
//
// Users edit the operator's table. Kernels get the effective table, which verdicts and drained servers have modified
// (effective.go). One function, [Service.ServerStates], gives each server its state, for that table and for all
// reports. With persistent_clients: stay, weight 0 keeps clients, so that function takes out every server that must
// lose them.
//
// A server that is deleted with a delay stays beside the table, and counts as drained with a deadline
// (deleted.go). Whatever acts on a host therefore reads the merged table, [Effective.Merged], instead of the
// operator's.
//
// A port list is a firewall-mark service in the kernel. Its mark is replicated, because sync records carry it.
// Everything else keeps the operator's key: [Table.ForKernel] translates for the kernel, and [Table.WrittenKey] back.
//
// # One form
//
// User edits, log entries, the reconciler's plans and kernel requests all consist of values of [Change]. The API, table
// files, commands and snapshots all use the JSON form of [Service].
package ipvs
