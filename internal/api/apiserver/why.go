package apiserver

import (
	"net/http"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func (rs *resources) getWhy(w http.ResponseWriter, r *http.Request) error {
	values := r.URL.Query()
	var query api.WhyQuery
	var err error
	if query.Client, err = netip.ParseAddr(values.Get("client")); err != nil {
		return api.NewProblem(api.Malformed, "client: "+err.Error())
	}
	if err := ipvs.CheckUnicast(query.Client); err != nil {
		return api.NewProblem(api.Malformed, "client: "+err.Error())
	}
	if text := values.Get("service"); text != "" {
		key, err := ipvs.ParseServiceKey(text)
		if err != nil {
			return api.NewProblem(api.Malformed, err.Error())
		}
		query.Service = &key
	}
	why, err := rs.agent.Why(r.Context(), query)
	if err != nil {
		return err
	}
	why.Services = orEmpty(why.Services)
	for i := range why.Services {
		why.Services[i].Facts, why.Services[i].Causes = orEmpty(why.Services[i].Facts), orEmpty(why.Services[i].Causes)
	}
	return writeJSON(w, why)
}
