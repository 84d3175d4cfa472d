package ipvsadm

// Format says what a list shows, and how.
type Format struct {
	Numeric bool // addresses and ports, not names
	Exact   bool // large numbers in full
	NoSort  bool // in the order of the kernel

	Stats           bool // counters
	Rate            bool // counters per second
	Thresholds      bool // of connections
	PersistentConns bool // number of persistent connections
	TunnelInfo      bool

	// A list has at most one of these instead of services.
	Connections bool
	Timeouts    bool
	Daemons     bool
}

// set records an option. It returns false if the option does not concern a list.
func (f *Format) set(option string) bool {
	flags := map[string]*bool{
		"numeric": &f.Numeric, "exact": &f.Exact, "nosort": &f.NoSort,
		"stats": &f.Stats, "rate": &f.Rate, "thresholds": &f.Thresholds, "persistent-conn": &f.PersistentConns, "tun-info": &f.TunnelInfo,
		"connection": &f.Connections, "timeout": &f.Timeouts, "daemon": &f.Daemons,
	}
	flag, ok := flags[option]
	if ok {
		*flag = true
	}
	return ok
}
