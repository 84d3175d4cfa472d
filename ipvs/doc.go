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
package ipvs
