package apiclient_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Print the cluster's services.
func Example() {
	ctx := context.Background()
	client := apiclient.NewClient("unix:///run/ipvs-ha/api.sock")
	defer client.Close()
	view, err := client.Table(ctx, false)
	if err != nil {
		log.Fatal(err)
	}
	for service := range view.Table.Services() {
		fmt.Println(service.Key, service.Scheduler)
	}
}

// Add a service and its first real server in one atomic change.
func ExampleClient_Write() {
	client := apiclient.NewClient("unix:///run/ipvs-ha/api.sock")
	defer client.Close()

	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80"))
	server := ipvs.Destination{Addr: netip.MustParseAddrPort("10.9.0.21:80"), Forward: ipvs.DRoute, Weight: 1}
	result, err := client.Write(context.Background(), api.Write{Changes: []ipvs.Change{
		{Op: ipvs.AddService, Key: key, Service: &ipvs.Service{Key: key, Scheduler: "wrr"}},
		{Op: ipvs.AddDestination, Key: key, Destination: &server},
	}})
	var problem *api.Problem
	switch {
	case errors.As(err, &problem) && problem.Kind == api.Exists:
		fmt.Println("the service exists already")
	case err != nil:
		log.Fatal(err)
	default:
		fmt.Println("committed as revision", result.Revision)
	}
}
