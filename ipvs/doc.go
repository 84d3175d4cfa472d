// Package ipvs defines the values of Linux IPVS: virtual services, their destinations,
// connection sync daemons and timeouts. It validates them and compares tables.
//
// The package does no I/O, reads no clock and starts no goroutines. Package kernel exchanges
// the values with a kernel.
//
// A Table is immutable, and shares its unchanged services with the table that it was made from. A
// history of tables therefore costs little memory.
package ipvs
