package api

// PairStatus is one director's half of a pair.
type PairStatus struct {
	Peer        string       `json:"peer"`          // name of the other half
	Alone       bool         `json:"alone"`         // this director serves without a majority
	PeerAlone   bool         `json:"peer_alone"`    // the other half does, by its beacons
	HearsPeer   bool         `json:"hears_peer"`    // on any path
	HeardByPeer bool         `json:"heard_by_peer"` // false also if the peer is not heard
	Paths       []BeaconPath `json:"paths"`

	ChangesAlone bool `json:"changes_alone,omitempty"` // this director accepts changes without its stopped peer
	Outdated     bool `json:"outdated,omitempty"`      // it may lack changes that the peer has accepted in that way
}

// BeaconPath is one way for the beacons of a pair.
type BeaconPath struct {
	Name    string `json:"name"`              // such as "cluster port", "link eth0" or "gateway 10.9.0.1"
	Problem string `json:"problem,omitempty"` // empty: it works in both directions
}
