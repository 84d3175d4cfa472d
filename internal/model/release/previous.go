package release

import (
	"cmp"
	"fmt"
	"slices"
)

// Remedy brings back a member that the running ones keep out. ipvs-ha turn would wait there in vain.
const Remedy = "upgrade its package, and then run there: systemctl restart ipvs-ha"

// Precedes reports whether version is that of a release before Previous. known is false if it has no number.
func Precedes(version string) (precedes, known bool) {
	theirs, known := numbers(version)
	previous, _ := numbers(Previous)
	return known && slices.Compare(theirs, previous) < 0, known
}

// numbers returns the major and the minor number of a version.
func numbers(version string) ([]int, bool) {
	var major, minor int
	_, err := fmt.Sscanf(version, "%d.%d.", &major, &minor)
	return []int{major, minor}, err == nil
}

// TooOld says that the node with that name runs a release before Previous. version may be empty.
func TooOld(node, version string) string {
	return fmt.Sprintf("%s runs %s, and %s runs only beside %s or newer", node, cmp.Or(version, "an old release"), Version, Previous)
}

// Refusal returns the error that keeps this release from starting beside that node.
func Refusal(node, version string) error {
	return fmt.Errorf("%s; upgrade all members to %s first, or stop all agents and then start them with this release", TooOld(node, version), Previous)
}
