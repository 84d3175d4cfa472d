// Package limits holds the limits of an agent's configuration. configs enforces them, and what writes a
// configuration stays within them.
package limits

import "time"

// The largest numbers and sizes.
const (
	Expect        = 7    // cluster.expect; more voters only slow down each write
	Items         = 64   // networks, allowed prefixes, addresses to join, and entries of one kind in checks
	Arguments     = 64   // of a command
	ArgumentBytes = 1024 // of one of them
	Tracked       = 32   // objects
	UnixName      = 255  // bytes of a process name, its pattern or a unit name
	Count         = 100  // rise and fall of a tracked object
	Recipients    = 32   // of mail
)

// The range of vip.arp_limit, in frames a second. A lower limit would leave too little beside the questions to the gateway.
const (
	MinARP = 10
	MaxARP = 10000
)

// The ranges of times.
const (
	MinFailback    = time.Second
	MaxFailback    = 24 * time.Hour
	MaxMailTimeout = 10 * time.Minute
)
