# One VIP without load balancing. For services, see docs/real-servers.md.
vips:
  - address: 10.9.0.100
services: []
