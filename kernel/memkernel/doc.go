// Package memkernel is an in-memory fake of the kernel's IPVS. A [Kernel] has the methods of
// kernel.Client, the same defaults and the same errors. Package kerneltest checks that both
// behave alike.
//
// It forwards no packets. There are no connections, and all counters are 0.
package memkernel
