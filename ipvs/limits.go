package ipvs

// Limits of a table. These sizes are tested; the kernel itself has other limits or none. A
// table that exceeds a limit is refused with an error that names the limit.
const (
	MaxServices            = 20_000
	MaxDestinations        = 200_000   // of all services
	MaxServiceDestinations = 10_000    // of one service; changing a destination copies all destinations of its service
	MaxVIPs                = 1024      // in VIPs.List; the number of addresses taken from services is not limited
	MaxGroups              = 256       // groups of anycast addresses
	MaxOwnedGroups         = 32        // groups with one owner
	MaxPrefer              = 16        // directors that a group prefers
	MaxGroupVIPs           = 1024      // addresses of all groups
	MaxName                = 64        // bytes of a name
	MaxComment             = 256       // bytes of a comment
	MaxNetwork             = 15        // characters of a network's name
	MaxChecks              = 1000      // definitions of health checks
	MaxCheckBytes          = 128 << 10 // bytes of these definitions in their document form
	MaxServiceChecks       = 8         // checks of one destination
	MaxProbeServices       = 1000      // destinations with a check through their service
	MaxPortLists           = 500       // services that are port lists
	MaxPortRanges          = 64        // ports and ranges of one list
	MaxSNATAddresses       = 64        // source addresses of one service
	MaxDrains              = 1000      // drained real servers
	MaxStoredDrains        = 3000      // drains of all callers together, where a cluster allows more than MaxDrains
	MaxDeletedServers      = 3000      // servers within their delete_delay
	MaxDocument            = 64 << 20  // bytes of a table in its document form
)

const (
	// MaxCommand is the size limit of a log entry, in bytes.
	//
	// Deprecated: This limit is the agent's, and nothing in this package uses it.
	MaxCommand = 256 << 10
	// MaxRequest is the size limit of an API request other than a whole table, in bytes.
	//
	// Deprecated: This limit is the agent's, and nothing in this package uses it.
	MaxRequest = 1 << 20
)
