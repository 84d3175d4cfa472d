package api

// What a director does for a group of anycast addresses.
const (
	GroupServing   = "serving"   // routers prefer this director
	GroupReserve   = "reserve"   // routers use it only if no director serves
	GroupWithdrawn = "withdrawn" // it announces nothing
)

// GroupStatus is the state of a group of anycast addresses on one director.
type GroupStatus struct {
	Name   string `json:"name"`
	State  string `json:"state"`            // GroupServing, GroupReserve or GroupWithdrawn; of the best of its addresses
	Reason string `json:"reason,omitempty"` // why the director does not serve all of its addresses
}
