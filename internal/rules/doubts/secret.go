package doubts

import "github.com/ipvs-ha/ipvs-ha/configs"

// ChooseSecret is the remedy for a node without cluster.secret_file.
const ChooseSecret = "name the file with the nodes' secret there, or write none to let any host that reaches the cluster port control the cluster; see docs/reference/security.md#the-secret"

// Secret returns a doubt if cluster.secret_file is omitted.
func Secret(c configs.Cluster) []Doubt {
	if !c.LacksSecretKey() {
		return nil
	}
	return []Doubt{{"cluster.secret_file", "is missing, so this node forms no new cluster, and can only run in one that has no secret", ChooseSecret}}
}
