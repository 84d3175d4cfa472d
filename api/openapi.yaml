openapi: 3.1.0
info:
  title: ipvs-ha
  version: "1"
  description: |
    The API of an ipvs-ha agent. Any node answers any request.

    ## Connecting

    On a node, use the unix socket, which needs no token. Root and the members of the group ipvs-ha can open it, and have the role admin.
    On the socket read.sock beside it, every user of the host has the role read.

        curl --unix-socket /run/ipvs-ha/api.sock http://agent/v1/table

    Other machines reach the API over TLS at the address in api.listen, if the node's configuration has that key. They need a token, and
    the certificate of the cluster's authority. Run the first two commands on the node 10.9.0.11, and copy their results to the client:

        ipvs-ha token create deploy --role operator
        openssl s_client -connect 10.9.0.11:7402 -showcerts </dev/null 2>/dev/null | awk '/BEGIN/ {n++} n == 2 {print} /END/ && n == 2 {exit}' > api.pem
        echo 'Authorization: Bearer iha1_...' | curl --cacert api.pem -H @- https://10.9.0.11:7402/v1/table

    ## Reading an operation

    Each operation below, and each kind of Change, has these keys:

    - `x-role` is the lowest role that may use it: read, operator or admin. Each role includes those before it. Other callers get status 403.
    - `x-limited-token` comes with the role operator. It says whether a token that has a scope in `only` may use the operation, for the
      services in that scope. Such a token may use all operations of the role read.
    - `x-effect` says what happens to stored settings:
      - `none`: the operation stores nothing.
      - `adds` and `deletes`: it creates or removes an object, and keeps all others.
      - `replaces`: the request is the whole new object, so **each field that you leave out gets its default**. To change one field, read the
        object, edit it, and send it back with the ETag of that read in the header If-Match.
      - `merges`: the fields that you leave out keep their values.
      - `per-change`: each Change in the request has its own effect.
      - `acts`: the cluster does something once.
    - `x-example` is the method and the target of a request, whose body is the `example` under requestBody. A kind of Change has `examples`.
      All examples fit the table in the example of PUT /v1/table. In a query, write the + of tcp+udp as %2B.

    This request adds a real server:

        curl --fail-with-body --unix-socket /run/ipvs-ha/api.sock http://agent/v1/changes -H 'Content-Type: application/json' \
          -d '{"changes": [{"op": "add-destination", "key": "tcp://10.9.0.100:80", "destination": {"address": "10.9.0.23:80"}}]}'

    ## Errors and warnings

    An error is a Problem. A request that lacks a required field or parameter gets status 400 and changes nothing. The list `errors` then has
    the first 20 missing names, such as changes[0].key. A required field that is null or "" counts as missing. Unknown fields get 400 too.
    A value that breaks a rule gets 422, also if it needs another field, as a default route needs via.

    Status 200 means that a write is committed, but a script should still read two lists in the answer. `pending` has the directors whose
    kernels lack the write. `warnings` says how the write may harm clients: its code drops-settings, for example, means that a service or a
    server has lost its health checks or its persistence. POST /v1/plan returns the warnings without making the change.

    ## Without a majority

    While half of a pair serves alone, changes are refused with no-leader. A read of the table, the services, the history, a plan, the
    tokens or a backup then has the header Ipvs-Ha-Alone, with the name of that director. It has every acknowledged change, but is not
    linearizable: it may have changes whose outcome was unknown, and which the other half lacks.

    With cluster.changes_alone, changes and reads work as usual while the other half is cleanly stopped. Until that half has caught up, it
    may lack acknowledged changes. Its answers to the reads above, to stale reads and to a recovery or its plan then have the header
    Ipvs-Ha-Outdated. Such a recovery loses those changes, and needs force.

    A member that has had no leader since its start answers stale reads from its whole log, with the same header. So does the survivor
    among reinstalled hosts, which also makes backups. Such an answer may have a change that is never committed.
servers:
  - url: http://agent
    description: The unix socket /run/ipvs-ha/api.sock, or read.sock beside it. The host name does not matter.
  - url: https://{node}:{port}
    description: The address in api.listen. The certificate is valid for the node's name and own addresses, not for the VIPs.
    variables:
      node: {default: 10.9.0.11}
      port: {default: "7402"}
security:
  - token: []
  - {} # on the unix sockets, and at the address in api.metrics
paths:
  /v1/table:
    get:
      operationId: getTable
      summary: The table
      x-role: read
      x-effect: none
      x-example: GET /v1/table
      description: The table has all writes that were committed before the request, unless stale is set.
      parameters:
        - {name: stale, in: query, description: "Return this node's own copy, which may lack the newest writes. Works without a leader.", schema: {type: boolean, default: false}}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "200":
          description: The table, in the form that PUT accepts.
          headers:
            ETag: {description: "The revision in quotes.", schema: {type: string}}
            Ipvs-Ha-Node: {description: "The node that answered.", schema: {type: string}}
            Ipvs-Ha-Outdated: {description: "true if the answer may lack changes that were accepted without this node. Missing otherwise.", schema: {type: string}}
            Ipvs-Ha-Alone: {description: "The half of a pair that serves alone. Missing otherwise.", schema: {type: string}}
            Ipvs-Ha-Withheld: {description: "true if health checks have (withheld) in place of their values, as for the role read, and for a limited token in the checks of others. Writes refuse such checks, unless a limited token repeats them unchanged.", schema: {type: string}}
            Ipvs-Ha-Age: {description: "For a stale table, the seconds since the node last heard from a leader, or 'never'.", schema: {type: string}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Table"}}
        default: {$ref: "#/components/responses/problem"}
    put:
      operationId: putTable
      summary: Replace the whole table
      x-role: operator
      x-limited-token: true
      x-effect: replaces
      x-example: PUT /v1/table?message=first+table
      description: |
        The write is atomic. It deletes the services and destinations that the document lacks, and each setting that it lacks gets its
        default. With only, or with a limited token, it replaces just that part of the table. Drains stay as they are.
        The document has at most 64 MiB; other requests have at most 1 MiB.
      parameters:
        - {$ref: "#/components/parameters/id"}
        - {name: If-Match, in: header, description: "A revision in quotes. The write is refused when the table has another revision.", schema: {type: string}}
        - {name: From, in: header, description: "The author's name. Only root may set it; for other callers it is the name of their user.", schema: {type: string}}
        - name: allow_deletes
          in: query
          description: |
            The largest number of services that the write may take away from clients: deleted services, services that lose their last
            destination, and services whose address stops being a virtual address. The write is refused when there are more. The default
            is 3 services or 20 % of the services, whichever is more, and 0 when no service of the new table has a destination.
            A removed virtual address without services counts as one service.
            By default, the write is also refused if it takes a service or a port away from clients of the last minute, or removes
            groups, routes or virtual addresses without services by lacking the key groups or vips. The refusal names the value that it needs.
          schema: {type: integer, minimum: 0, maximum: 2147483647}
        - {$ref: "#/components/parameters/only"}
        - {$ref: "#/components/parameters/force"}
        - {$ref: "#/components/parameters/now"}
        - {$ref: "#/components/parameters/message"}
        - {$ref: "#/components/parameters/confirm"}
        - {$ref: "#/components/parameters/wait"}
        - {$ref: "#/components/parameters/timeout"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Table"}
            example:
              {
                "checks": {"web": {"http": {"path": "/healthz"}}},
                "groups": {"mail": {"vips": ["10.9.0.110"]}},
                "services": [{
                  "service": "tcp://10.9.0.100:80", "name": "web", "persistence": {"timeout": "5m"}, "checks": ["web"],
                  "destinations": [{"address": "10.9.0.21:80"}, {"address": "10.9.0.22:80", "weight": 2}]
                }]
              }
      responses:
        "200": {$ref: "#/components/responses/written"}
        default: {$ref: "#/components/responses/problem"}
  /v1/service:
    get:
      operationId: getService
      summary: One virtual service of the table
      x-role: read
      x-effect: none
      x-example: GET /v1/service?key=tcp://10.9.0.100:80
      description: The service has all writes that were committed before the request. Without its field destinations, it is what set-service takes.
      parameters:
        - {name: key, in: query, required: true, description: "Such as tcp://10.9.0.100:80.", schema: {type: string}}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "200":
          description: The service.
          headers:
            ETag: {description: "The revision of the table, in quotes.", schema: {type: string}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Service"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/changes:
    post:
      operationId: postChanges
      summary: Change the table atomically
      x-role: operator
      x-limited-token: true
      x-effect: per-change
      x-example: POST /v1/changes?message=new+server
      description: |
        The changes are made in their order, all or none, and give one revision. Objects that they do not name stay as they are. No kind of
        Change merges: set-service and set-destination replace all settings, unlike the commands service set and server set.
        The changes have at most 256 KiB as a log entry, which is about the size of the request.
      parameters:
        - {$ref: "#/components/parameters/id"}
        - {name: If-Match, in: header, description: "A revision in quotes, with the meaning of if_revision in the body.", schema: {type: string}}
        - {$ref: "#/components/parameters/only"}
        - {$ref: "#/components/parameters/force"}
        - {$ref: "#/components/parameters/now"}
        - {$ref: "#/components/parameters/message"}
        - {$ref: "#/components/parameters/confirm"}
        - {$ref: "#/components/parameters/wait"}
        - {$ref: "#/components/parameters/timeout"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Write"}
            example:
              {"changes": [
                {"op": "add-destination", "key": "tcp://10.9.0.100:80", "destination": {"address": "10.9.0.23:80"}},
                {"op": "delete-destination", "key": "tcp://10.9.0.100:80", "address": "10.9.0.21:80"}
              ]}
      responses:
        "200": {$ref: "#/components/responses/written"}
        default: {$ref: "#/components/responses/problem"}
  /v1/plan:
    post:
      operationId: plan
      summary: What a change would do to traffic
      x-role: operator
      x-limited-token: true
      x-effect: none
      x-example: POST /v1/plan
      description: Changes nothing. The directors ask their neighbours for new virtual addresses, so this needs the role operator.
      parameters:
        - {$ref: "#/components/parameters/only"}
        - {$ref: "#/components/parameters/now"}
        - {$ref: "#/components/parameters/timeout"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Proposal"}
            example: {"changes": [{"op": "delete-destination", "key": "tcp://10.9.0.100:80", "address": "10.9.0.21:80"}]}
      responses:
        "200":
          description: The plan.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Plan"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/history:
    get:
      operationId: getHistory
      summary: The newest 100 revisions of the table, oldest first
      x-role: read
      x-effect: none
      x-example: GET /v1/history
      description: Very large changes make the history shorter. The last revision is the current table.
      parameters: [{$ref: "#/components/parameters/timeout"}]
      responses:
        "200":
          description: The revisions.
          content:
            application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Revision"}}}
        default: {$ref: "#/components/responses/problem"}
  /v1/history/{revision}:
    get:
      operationId: getRevision
      summary: The change that made a revision
      x-role: read
      x-effect: none
      x-example: GET /v1/history/12
      parameters:
        - {$ref: "#/components/parameters/revision"}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "200":
          description: The change.
          headers:
            Ipvs-Ha-Withheld: {description: "true if health checks have (withheld) in place of their values, as for the role read, and for a limited token in the checks of others. Writes refuse such checks, unless a limited token repeats them unchanged.", schema: {type: string}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/TableChange"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/history/{revision}/rollback:
    post:
      operationId: rollback
      summary: Restore the table of a revision
      x-role: operator
      x-limited-token: true
      x-effect: replaces
      x-example: POST /v1/history/12/rollback
      description: The table of that revision replaces the present one. This also takes back a change that waits for its confirmation. The body has no required field, but must be at least {}.
      parameters:
        - {$ref: "#/components/parameters/revision"}
        - name: allow_deletes
          in: query
          description: The number of services, and of virtual addresses without services, that a rollback may delete if it deletes all of either. The default is 0.
          schema: {type: integer, minimum: 0, maximum: 2147483647}
        - {$ref: "#/components/parameters/only"}
        - {$ref: "#/components/parameters/force"}
        - {$ref: "#/components/parameters/now"}
        - {$ref: "#/components/parameters/message"}
        - {$ref: "#/components/parameters/wait"}
        - {$ref: "#/components/parameters/timeout"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Rollback"}
            example: {}
      responses:
        "200": {$ref: "#/components/responses/written"}
        default: {$ref: "#/components/responses/problem"}
  /v1/history/{revision}/confirm:
    post:
      operationId: confirm
      summary: Keep a change that waits for its confirmation
      x-role: operator
      x-limited-token: true
      x-effect: acts
      x-example: POST /v1/history/12/confirm
      parameters:
        - {$ref: "#/components/parameters/revision"}
        - {$ref: "#/components/parameters/reason"}
        - {$ref: "#/components/parameters/by"}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "204": {description: "Done."}
        default: {$ref: "#/components/responses/problem"}
  /v1/status:
    get:
      operationId: getStatus
      summary: The state of the cluster and of each node
      x-role: read
      x-effect: none
      x-example: GET /v1/status
      parameters: [{$ref: "#/components/parameters/timeout"}]
      responses:
        "200":
          description: The status.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Status"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/vips:
    get:
      operationId: getVIPs
      summary: All virtual addresses of this node's table, sorted, and who has them
      x-role: read
      x-effect: none
      x-example: GET /v1/vips
      parameters:
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "200":
          description: The addresses.
          content:
            application/json: {schema: {type: array, items: {$ref: "#/components/schemas/VIPState"}}}
        default: {$ref: "#/components/responses/problem"}
  /v1/timeline:
    get:
      operationId: getTimeline
      summary: Who served when, as far back as the record of service reaches
      x-role: read
      x-effect: none
      x-example: GET /v1/timeline
      parameters:
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "200":
          description: The periods.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Timeline"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/outages:
    get:
      operationId: getOutages
      summary: The outages of groups and services, oldest first
      x-role: read
      x-effect: none
      x-example: GET /v1/outages
      parameters:
        - {name: service, in: query, description: "Lists only the outages of this service, with those of its whole group. It is a name or a key, also of a deleted service, or a program's port such as tcp://10.9.0.100:443.", schema: {type: string}}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "200":
          description: The outages.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Outages"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/events:
    get:
      operationId: getEvents
      summary: The newest events of the nodes, oldest first
      x-role: read
      x-effect: none
      x-example: GET /v1/events?node=d1&limit=20
      parameters:
        - {name: node, in: query, description: "Name or id of a member. The default is all reachable members.", schema: {type: string}}
        - {name: limit, in: query, description: "The largest number of events. It has no effect with since.", schema: {type: integer, minimum: 1, maximum: 2000, default: 100}}
        - {$ref: "#/components/parameters/since"}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "200":
          description: The events.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Events"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/stream:
    get:
      operationId: getStream
      summary: Events, the status and services as they change
      x-role: read
      x-effect: none
      x-example: GET /v1/stream?only=event
      description: |
        Server-sent events, until the client closes the connection. The data of each message is JSON:

        - `event`: an Event. The stream begins with the newest 100, or with those after since. The id of the message is the value of since
          with which another stream goes on, so no event is missed. Browsers send this id by themselves, in Last-Event-ID.
        - `status`: a Status, at first and when it has changed.
        - `services`: a ServicesReport, every 2 seconds. Its parameters are those of /v1/services.
        - `problem`: a Problem, when there is no ServicesReport.

        An agent has at most 64 streams, and ends the stream of a client that does not read for 10 seconds.
      parameters:
        - {name: only, in: query, description: "The wanted messages, separated by commas.", schema: {type: string, default: "event,status,services"}}
        - {$ref: "#/components/parameters/since"}
        - {name: Last-Event-ID, in: header, description: "Replaces since.", schema: {type: string}}
        - {name: node, in: query, description: "Name or id of the member whose events are wanted. The default is all members.", schema: {type: string}}
        - {name: match, in: query, description: "See /v1/services.", schema: {type: string}}
        - {name: match_servers, in: query, description: "See /v1/services.", schema: {type: boolean, default: false}}
        - {name: trouble, in: query, description: "See /v1/services.", schema: {type: boolean, default: false}}
        - {name: sort, in: query, description: "See /v1/services.", schema: {type: string, enum: [table, trouble, connections, bytes], default: table}}
        - {name: limit, in: query, description: "See /v1/services.", schema: {type: integer, minimum: 1, maximum: 2000, default: 200}}
      responses:
        "200":
          description: The stream.
          content:
            text/event-stream: {schema: {type: string}}
        default: {$ref: "#/components/responses/problem"}
  /v1/health:
    get:
      operationId: getHealth
      summary: The results of the active director's health checks
      x-role: read
      x-effect: none
      x-example: GET /v1/health?service=tcp://10.9.0.100:80
      parameters:
        - {name: service, in: query, description: "All servers of this service. The default is the servers that are not up, of all services, at most 500.", schema: {type: string}}
        - {name: name, in: query, description: "All servers of all services with this name. Not together with service or server.", schema: {type: string}}
        - {name: server, in: query, description: "One real server in all services, by its name, by ADDRESS or by ADDRESS:PORT. Not together with service or name.", schema: {type: string}}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "200":
          description: The results.
          content:
            application/json: {schema: {$ref: "#/components/schemas/HealthReport"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/services:
    get:
      operationId: getServices
      summary: Virtual services with their health and traffic, as the active director sees them
      x-role: read
      x-effect: none
      x-example: GET /v1/services?service=web
      description: The counters of a small table are at most a few seconds old. Those of a table with more than 2,000 services and destinations are from the active director's last comparison of its kernel with the table, unless the query names a service.
      parameters:
        - {name: service, in: query, description: "The key or the name of one service. Only this service then is in the response, with its destinations.", schema: {type: string}}
        - {name: match, in: query, description: "Only services with this text in their key or name, in upper or lower case.", schema: {type: string}}
        - {name: match_servers, in: query, description: "Also services with the text of match in the address or name of a real server.", schema: {type: boolean, default: false}}
        - {name: trouble, in: query, description: "Only services with a fault.", schema: {type: boolean, default: false}}
        - {name: sort, in: query, description: "The order: that of the table, or services with faults first, or most new connections or bytes per second first.", schema: {type: string, enum: [table, trouble, connections, bytes], default: table}}
        - {name: limit, in: query, description: "The largest number of services.", schema: {type: integer, minimum: 1, maximum: 2000, default: 200}}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "200":
          description: The services.
          content:
            application/json: {schema: {$ref: "#/components/schemas/ServicesReport"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/probe:
    post:
      operationId: probe
      summary: Probe a real server once, from the node that is asked
      x-role: operator
      x-limited-token: false
      x-effect: none
      x-example: POST /v1/probe
      parameters: [{$ref: "#/components/parameters/timeout"}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Probe"}
            example: {"check": "web", "address": "10.9.0.21:80"}
      responses:
        "200":
          description: The result. It changes nothing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/ProbeResult"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/members:
    get:
      operationId: getMembers
      summary: The members of the cluster, and the nodes that wait to join
      x-role: read
      x-effect: none
      x-example: GET /v1/members
      parameters: [{$ref: "#/components/parameters/timeout"}]
      responses:
        "200":
          description: The members.
          content:
            application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Member"}}}
        default: {$ref: "#/components/responses/problem"}
  /v1/members/{node}:
    delete:
      operationId: removeMember
      summary: Remove a node permanently
      x-role: admin
      x-effect: deletes
      x-example: DELETE /v1/members/d2
      parameters:
        - {$ref: "#/components/parameters/node"}
        - {$ref: "#/components/parameters/reason"}
        - {$ref: "#/components/parameters/by"}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "204": {description: "Done."}
        default: {$ref: "#/components/responses/problem"}
    patch:
      operationId: configureMember
      summary: Change the settings of a director
      x-role: operator
      x-limited-token: false
      x-effect: merges
      x-example: PATCH /v1/members/d2?message=new+kernel
      description: A setting that the request lacks keeps its value. After a drain, the response comes when the director is no longer active, or at the timeout. The settings stay in both cases.
      parameters:
        - {$ref: "#/components/parameters/node"}
        - {$ref: "#/components/parameters/reason"}
        - {$ref: "#/components/parameters/by"}
        - {$ref: "#/components/parameters/timeout"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/MemberSettings"}
            example: {"drained": true}
      responses:
        "200":
          description: Committed.
          content:
            application/json: {schema: {$ref: "#/components/schemas/MemberConfigured"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/members/{node}/replace:
    post:
      operationId: replaceMember
      summary: Replace a dead node with the waiting node of the same name
      x-role: admin
      x-effect: acts
      x-example: POST /v1/members/d2/replace
      parameters:
        - {$ref: "#/components/parameters/node"}
        - {$ref: "#/components/parameters/reason"}
        - {$ref: "#/components/parameters/by"}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "204": {description: "Done."}
        default: {$ref: "#/components/responses/problem"}
  /v1/members/{node}/repair:
    post:
      operationId: repairMember
      summary: Replace the replicated state of a node with that of another member
      x-role: admin
      x-effect: replaces
      x-example: POST /v1/members/d2/repair?from=d1
      description: For the faults diverged and disputed. Changes that only the repaired node has are lost.
      parameters:
        - {$ref: "#/components/parameters/node"}
        - {name: from, in: query, required: true, schema: {type: string}, description: "Name or id of the member whose state is right."}
        - {$ref: "#/components/parameters/reason"}
        - {$ref: "#/components/parameters/by"}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "204": {description: "Done."}
        default: {$ref: "#/components/responses/problem"}
  /v1/recover:
    post:
      operationId: recover
      summary: Make this half of a pair the only member of a new cluster
      x-role: admin
      x-effect: acts
      x-example: POST /v1/recover?dead=d2
      description: It keeps serving, and accepts changes again. Refused while the other half answers or its beacons arrive.
      parameters:
        - {name: dead, in: query, required: true, schema: {type: string}, description: "Name or id of the other half."}
        - {name: force, in: query, schema: {type: boolean}, description: "Recover although the table may be old, and lose the changes that only the other half has."}
        - {$ref: "#/components/parameters/reason"}
        - {$ref: "#/components/parameters/by"}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "204": {description: "Done."}
        default: {$ref: "#/components/responses/problem"}
  /v1/recover/plan:
    post:
      operationId: planRecovery
      summary: Check whether this half of a pair could recover
      x-role: admin
      x-effect: none
      x-example: POST /v1/recover/plan?dead=d2
      description: Changes nothing.
      parameters:
        - {name: dead, in: query, required: true, schema: {type: string}, description: "Name or id of the other half."}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "204": {description: "The recovery would be accepted."}
        default: {$ref: "#/components/responses/problem"}
  /v1/drains:
    get:
      operationId: getDrains
      summary: The drained real servers
      x-role: read
      x-effect: none
      x-example: GET /v1/drains
      parameters:
        - {name: per_service, in: query, description: "List a drain for a scope once for each of its services, with service instead of only.", schema: {type: boolean}}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "200":
          description: The drained servers.
          content:
            application/json: {schema: {type: array, items: {$ref: "#/components/schemas/DrainedServer"}}}
        default: {$ref: "#/components/responses/problem"}
    post:
      operationId: drainServer
      summary: Stop new connections to a real server
      x-role: operator
      x-limited-token: true
      x-effect: adds
      x-example: POST /v1/drains
      description: The table stays as it is, and a new table does not end the drain. The response comes when the active director sends no new connections, or at the timeout. The drain stays in both cases. Open connections continue, until the deadline if there is one. Without a service, a limited token gets one drain for its scope. If a service outside that scope has the server too, the token must set service or only, or it gets status 403.
      parameters: [{$ref: "#/components/parameters/reason"}, {$ref: "#/components/parameters/by"}, {$ref: "#/components/parameters/timeout"}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/DrainRequest"}
            example: {"address": "10.9.0.21", "reason": "new disk", "deadline": "10m"}
      responses:
        "200":
          description: Committed.
          content:
            application/json: {schema: {$ref: "#/components/schemas/DrainResult"}}
        default: {$ref: "#/components/responses/problem"}
    delete:
      operationId: undrainServer
      summary: End a drain
      x-role: operator
      x-limited-token: true
      x-effect: deletes
      x-example: DELETE /v1/drains?address=10.9.0.21
      description: Without a service, it also ends the drains that a limited token got for its services. A caller without limits first ends a drain for all services. With a service, a drain for a scope becomes one for each of its other services.
      parameters:
        - {name: only, in: query, description: "Ends only the drain with this value of only.", schema: {type: string}}
        - {name: address, in: query, description: "IP address of the real server. If it was drained by its name, the drain ends at its other addresses too. Give either address or name.", schema: {type: string}}
        - {name: name, in: query, description: "Name of the machine, even of a deleted one. Drains of single ports or services stay, and the warnings list them.", schema: {type: string}}
        - {$ref: "#/components/parameters/port"}
        - {$ref: "#/components/parameters/service"}
        - {$ref: "#/components/parameters/reason"}
        - {$ref: "#/components/parameters/by"}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "200":
          description: Committed.
          content:
            application/json: {schema: {$ref: "#/components/schemas/DrainResult"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/drains/connections:
    get:
      operationId: getConnections
      summary: The number of open connections of a real server, on the active director
      x-role: read
      x-effect: none
      x-example: GET /v1/drains/connections?address=10.9.0.21&port=80
      parameters:
        - {$ref: "#/components/parameters/server"}
        - {$ref: "#/components/parameters/port"}
        - {$ref: "#/components/parameters/service"}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "200":
          description: The connections.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Connections"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/why:
    get:
      operationId: getWhy
      summary: Why the connections of a client work or fail
      x-role: read
      x-effect: none
      x-example: GET /v1/why?client=10.9.0.51&service=tcp://10.9.0.100:80
      description: The active director answers. It reads its kernel's connections for at most 3 seconds.
      parameters:
        - {name: client, in: query, required: true, description: "IP address of the client, as the directors see it.", schema: {type: string}}
        - {name: service, in: query, description: "Virtual service. The default is the services that the client has connections to.", schema: {$ref: "#/components/schemas/ServiceKey"}}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "200":
          description: The facts, and the causes of failures.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Why"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/transfer:
    post:
      operationId: transfer
      summary: Make another director the leader
      x-role: operator
      x-limited-token: false
      x-effect: acts
      x-example: POST /v1/transfer?to=d2
      parameters:
        - {name: to, in: query, description: "Name or id of the node. The default is the best other director.", schema: {type: string}}
        - {name: force, in: query, description: "Let that node serve although its database may be a stale primary, and bar the former owner. Needs to.", schema: {type: boolean}}
        - {$ref: "#/components/parameters/reason"}
        - {$ref: "#/components/parameters/by"}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "204": {description: "Done."}
        default: {$ref: "#/components/responses/problem"}
  /v1/groups/{group}/transfer:
    post:
      operationId: transferGroup
      summary: Make another director the owner of a group
      x-role: operator
      x-limited-token: false
      x-effect: acts
      x-example: POST /v1/groups/mail/transfer?to=d2
      description: For the group default, it is the same as /v1/transfer. An anycast group is refused.
      parameters:
        - {name: group, in: path, required: true, description: "Name of a group with one owner.", schema: {type: string}}
        - {name: to, in: query, description: "Name or id of the node. The default is the best other director.", schema: {type: string}}
        - {name: force, in: query, description: "Let that node serve although its database may be a stale primary, and bar the former owner. Needs to.", schema: {type: boolean}}
        - {$ref: "#/components/parameters/reason"}
        - {$ref: "#/components/parameters/by"}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "204": {description: "Done."}
        default: {$ref: "#/components/responses/problem"}
  /v1/reconcile:
    post:
      operationId: reconcile
      summary: Compare the kernel of each reachable director with the table, and repair it
      x-role: operator
      x-limited-token: false
      x-effect: acts
      x-example: POST /v1/reconcile
      parameters: [{$ref: "#/components/parameters/reason"}, {$ref: "#/components/parameters/by"}, {$ref: "#/components/parameters/timeout"}]
      responses:
        "204": {description: "Done."}
        default: {$ref: "#/components/responses/problem"}
  /v1/hooks/run:
    post:
      operationId: runHooks
      summary: Run the hook standby on the directors that do not own a group, and then active on its owner
      x-role: operator
      x-limited-token: false
      x-effect: acts
      x-example: POST /v1/hooks/run
      description: The body has no required field, but must be at least {}.
      parameters: [{$ref: "#/components/parameters/timeout"}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/HookRequest"}
            example: {"group": "mail"}
      responses:
        "200":
          description: One entry for each director and each group that has hooks, including failures.
          content:
            application/json: {schema: {type: array, items: {$ref: "#/components/schemas/HookRun"}}}
        default: {$ref: "#/components/responses/problem"}
  /v1/forget:
    post:
      operationId: forget
      summary: Make all directors forget the clients of a TCP port, and their verdict on it
      x-role: operator
      x-limited-token: false
      x-effect: acts
      x-example: POST /v1/forget
      parameters: [{$ref: "#/components/parameters/timeout"}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ForgetRequest"}
            example: {"address": "10.9.0.100:8080"}
      responses:
        "200":
          description: The directors that have answered know nothing of the port.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Forgotten"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/reload:
    post:
      operationId: reload
      summary: Apply the configuration file of the node that answers, as far as that needs no restart
      x-role: operator
      x-limited-token: false
      x-effect: acts
      x-example: POST /v1/reload
      description: A refusal has changed nothing. New entries of track may delay the answer by 30 s.
      parameters: [{$ref: "#/components/parameters/timeout"}]
      responses:
        "200":
          description: The file is in effect, except for the keys in restart.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Reloaded"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/turn:
    post:
      operationId: holdTurn
      summary: Say that a drain of the director that answers belongs to a turn of the caller
      x-role: operator
      x-limited-token: false
      x-effect: acts
      x-example: POST /v1/turn
      description: >-
        The header comes when the agent has recorded the turn, and the response lasts while the caller stays connected. If the
        caller is gone and does not return within 5 s, the director undrains itself once it is healthy.
      responses:
        "200": {description: The turn is recorded.}
        default: {$ref: "#/components/responses/problem"}
  /v1/whoami:
    get:
      operationId: whoami
      summary: The name and the rights of the caller
      x-role: read
      x-effect: none
      x-example: GET /v1/whoami
      parameters: [{$ref: "#/components/parameters/timeout"}]
      responses:
        "200":
          description: The caller.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Whoami"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/tokens:
    get:
      operationId: getTokens
      summary: The tokens, with those that have expired or lost their secret
      x-role: admin
      x-effect: none
      x-example: GET /v1/tokens
      parameters: [{$ref: "#/components/parameters/timeout"}]
      responses:
        "200":
          description: The tokens in the order of their names.
          content:
            application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Token"}}}
        default: {$ref: "#/components/responses/problem"}
    post:
      operationId: createToken
      summary: Create a token
      x-role: admin
      x-effect: adds
      x-example: POST /v1/tokens
      parameters: [{$ref: "#/components/parameters/reason"}, {$ref: "#/components/parameters/by"}, {$ref: "#/components/parameters/timeout"}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/NewToken"}
            example: {"name": "deploy", "role": "operator", "only": ["10.9.0.96/28"]}
      responses:
        "200":
          description: The token. Nobody can read it again.
          content:
            application/json: {schema: {$ref: "#/components/schemas/CreatedToken"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/tokens/{name}:
    delete:
      operationId: revokeToken
      summary: Make a token invalid
      x-role: admin
      x-effect: deletes
      x-example: DELETE /v1/tokens/deploy
      parameters:
        - {name: name, in: path, required: true, description: "The name of the token.", schema: {type: string}}
        - {$ref: "#/components/parameters/reason"}
        - {$ref: "#/components/parameters/by"}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "204": {description: "Done."}
        default: {$ref: "#/components/responses/problem"}
  /v1/backup:
    get:
      operationId: getBackup
      summary: A backup of the table, its history, drains, settings of directors and tokens
      x-role: admin
      x-effect: none
      x-example: GET /v1/backup
      description: It has all writes that were committed before the request, except a change that waits for its confirmation.
      parameters:
        - {$ref: "#/components/parameters/timeout"}
        - {name: scoped_drains, in: query, description: "Has no effect: each drain for a scope stays as it is. An agent of 0.8.0 needs true for that.", schema: {type: boolean}}
      responses:
        "200":
          description: The backup file, at most 128 MiB.
          content:
            application/octet-stream: {schema: {type: string, format: binary}}
        default: {$ref: "#/components/responses/problem"}
  /v1/restore:
    post:
      operationId: restore
      summary: Replace the table, drains and settings of directors with a backup
      x-role: admin
      x-effect: replaces
      x-example: POST /v1/restore
      description: The write is atomic, brings back the history, and always makes a new revision. A rebuilt cluster also gets the backup's tokens.
      parameters:
        - {$ref: "#/components/parameters/id"}
        - {name: If-Match, in: header, description: "A revision in quotes. The write is refused when the table has another revision.", schema: {type: string}}
        - {name: From, in: header, description: "As for PUT /v1/table.", schema: {type: string}}
        - {name: allow_deletes, in: query, description: "As for PUT /v1/table.", schema: {type: integer, minimum: 0, maximum: 2147483647}}
        - {$ref: "#/components/parameters/keep_tokens"}
        - {$ref: "#/components/parameters/restore_tokens"}
        - {$ref: "#/components/parameters/from_cluster"}
        - {$ref: "#/components/parameters/force"}
        - {$ref: "#/components/parameters/now"}
        - {$ref: "#/components/parameters/message"}
        - {$ref: "#/components/parameters/wait"}
        - {$ref: "#/components/parameters/timeout"}
      requestBody:
        description: A file from GET /v1/backup, as sent by curl --data-binary @FILE.
        required: true
        content:
          application/octet-stream: {schema: {type: string, format: binary}}
      responses:
        "200": {$ref: "#/components/responses/written"}
        default: {$ref: "#/components/responses/problem"}
  /v1/restore/plan:
    post:
      operationId: planRestore
      summary: What a restore would do
      x-role: admin
      x-effect: none
      x-example: POST /v1/restore/plan
      description: Changes nothing.
      parameters:
        - {$ref: "#/components/parameters/keep_tokens"}
        - {$ref: "#/components/parameters/restore_tokens"}
        - {$ref: "#/components/parameters/from_cluster"}
        - {$ref: "#/components/parameters/timeout"}
      requestBody:
        description: A file from GET /v1/backup, as sent by curl --data-binary @FILE.
        required: true
        content:
          application/octet-stream: {schema: {type: string, format: binary}}
      responses:
        "200":
          description: The plan.
          content:
            application/json: {schema: {$ref: "#/components/schemas/RestorePlan"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/openapi.yaml:
    get:
      operationId: getOpenAPI
      summary: This document
      x-role: read
      x-effect: none
      x-example: GET /v1/openapi.yaml
      parameters: [{$ref: "#/components/parameters/timeout"}]
      responses:
        "200":
          description: This document.
          content:
            application/yaml: {schema: {type: string}}
        default: {$ref: "#/components/responses/problem"}
  /metrics:
    get:
      operationId: getMetrics
      summary: Metrics of this node
      x-role: read
      x-effect: none
      x-example: GET /metrics?scope=node,service
      description: This and the following paths are also served in plain HTTP at the address in api.metrics.
      parameters:
        - {name: scope, in: query, description: "A list with commas of node, service and destination. By default all, but without the series of services if there are more than 2,000, and of destinations if there are more than 1,000.", schema: {type: string}}
        - {name: service, in: query, description: "Only the series of this service, or of all services whose address is in this network, and of their destinations. The series of the node do not change.", schema: {type: string}, example: 10.9.0.64/26}
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "200":
          description: Metrics in Prometheus' text format.
          content:
            text/plain: {schema: {type: string}}
        default: {$ref: "#/components/responses/problem"}
  /livez:
    get:
      operationId: getLive
      summary: Does the agent respond?
      x-role: read
      x-effect: none
      x-example: GET /livez
      responses:
        "200": {$ref: "#/components/responses/yes"}
  /readyz:
    get:
      operationId: getReady
      summary: Is this node a member of the cluster that knows a leader and, if it is a director, can be the active one?
      x-role: read
      x-effect: none
      x-example: GET /readyz
      parameters:
        - {name: verbose, in: query, description: "Also list the conditions if all are met.", allowEmptyValue: true, schema: {type: string}}
      responses:
        "200": {$ref: "#/components/responses/yes"}
        "503": {$ref: "#/components/responses/no"}
  /active:
    get:
      operationId: getActive
      summary: Is this node the active director?
      x-role: read
      x-effect: none
      x-example: GET /active
      description: At most one node of a cluster answers with status 200, except for an anycast group.
      parameters:
        - {name: group, in: query, description: "Ask whether this node serves that group instead. A group that the table does not have is not found.", schema: {type: string}}
      responses:
        "200": {$ref: "#/components/responses/yes"}
        "503": {$ref: "#/components/responses/no"}
        default: {$ref: "#/components/responses/problem"}
components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: A token from ipvs-ha token create or POST /v1/tokens, which begins with iha1_. Each request over TLS needs one, or gets status 401.
  parameters:
    now: {name: now, in: query, description: "With true, the connections of the servers that the change deletes end at once. With unless-written, they do so unless the service has a delete_delay.", schema: {type: string, enum: ["true", "false", unless-written]}}
    force: {name: force, in: query, description: "Make the change in spite of a warning that blocks it.", schema: {type: boolean}}
    keep_tokens: {name: keep_tokens, in: query, description: "Keep the cluster's tokens even if it was rebuilt. Any other cluster keeps them by default.", schema: {type: boolean}}
    restore_tokens: {name: restore_tokens, in: query, description: "Replace the cluster's tokens with those in the backup, including any that were revoked since.", schema: {type: boolean}}
    from_cluster: {name: from_cluster, in: query, description: "The name of the cluster that the backup must be from. The default is this cluster's name.", schema: {type: string}}
    timeout: {name: timeout, in: query, description: "The time within which the agent must respond, such as 10s; at most 10m.", schema: {type: string, default: 10s}}
    since: {name: since, in: query, description: "Ids of events, separated by commas, at most one of each node. Only events after these are returned, as long as the nodes remember them.", schema: {type: string}}
    wait: {name: wait, in: query, description: "Which kernels must hold the write before the response: those of all reachable directors, the leader's, or none.", schema: {type: string, enum: [all, leader, none], default: all}}
    reason: {name: message, in: query, description: "The reason of the operation, which its event shows. One line.", schema: {type: string, maxLength: 256}}
    by: {name: by, in: query, description: "The person for whom root calls, for the operation's event. Ignored for other callers.", schema: {type: string, maxLength: 128}}
    message: {name: message, in: query, description: "The reason of the change, which the history shows.", schema: {type: string, maxLength: 256}}
    confirm: {name: confirm, in: query, description: "The time in which the change must be confirmed, such as 5m; at most 24h. Otherwise the cluster takes it back. Until then, other changes of the table are refused.", schema: {type: string}}
    only: {name: only, in: query, description: "The part of the table that the write may change, such as 10.9.0.64/26,tcp://10.9.0.7:443: prefixes of addresses, and services. A new table or a rollback keeps all else. The default is all that the caller may change.", schema: {type: string}}
    revision: {name: revision, in: path, required: true, description: "A revision in the history.", schema: {type: integer, minimum: 0}}
    id: {name: Idempotency-Key, in: header, description: "Chosen by the client. If one of the last 10,000 writes had the same id, the write changes nothing and returns the earlier result.", schema: {type: string, minLength: 1, maxLength: 64}}
    node: {name: node, in: path, required: true, description: "Name or id of a member.", schema: {type: string}}
    server: {name: address, in: query, required: true, description: "IP address of the real server.", schema: {type: string}}
    port: {name: port, in: query, description: "Port of the real server. The default is every port.", schema: {type: integer, minimum: 0, maximum: 65535, default: 0}}
    service: {name: service, in: query, description: "Virtual service. The default is every service.", schema: {$ref: "#/components/schemas/ServiceKey"}}
  responses:
    "yes":
      description: Yes.
      content:
        text/plain: {schema: {type: string}}
    "no":
      description: No. The answer may have the reason.
      content:
        text/plain: {schema: {type: string}}
    written:
      description: Committed.
      headers:
        ETag: {description: "The revision in quotes.", schema: {type: string}}
      content:
        application/json: {schema: {$ref: "#/components/schemas/WriteResult"}}
    problem:
      description: An error.
      content:
        application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}
  schemas:
    Table:
      type: object
      additionalProperties: false
      required: [services]
      properties:
        sync: {$ref: "#/components/schemas/Sync"}
        timeouts: {$ref: "#/components/schemas/Timeouts"}
        vips: {$ref: "#/components/schemas/VIPs"}
        groups: {$ref: "#/components/schemas/Groups"}
        checks: {$ref: "#/components/schemas/Checks"}
        services: {type: array, items: {$ref: "#/components/schemas/Service"}}
        persistent_clients: {$ref: "#/components/schemas/PersistentClients"}
    PersistentClients:
      type: string
      enum: [move, stay]
      description: "Whether the clients of a persistent service leave a server that is drained or has weight 0. The default is move."
    Sync:
      type: object
      additionalProperties: false
      properties:
        enabled: {type: boolean, default: true}
        id: {type: integer, minimum: 1, maximum: 255, description: "The default is derived from the cluster's name."}
        group: {type: string, description: "IPv4 multicast group."}
        group6: {type: string, description: "IPv6 multicast group; excludes group."}
        port: {type: integer, minimum: 1, maximum: 65535}
        ttl: {type: integer, minimum: 1, maximum: 255}
        maxlen: {type: integer, minimum: 1024, maximum: 9188, description: "Bytes of a sync message."}
        transport: {type: string, enum: [auto, cluster, multicast], default: auto, description: "How records reach the other directors. auto: by multicast on a director's sync.interface, and over the cluster port where that does not arrive."}
        prompt: {type: boolean, default: true, description: "false: the kernel may hold records back for up to 3 s."}
    Timeouts:
      type: object
      additionalProperties: false
      description: A missing timeout keeps the kernel's value.
      properties:
        tcp: {$ref: "#/components/schemas/Seconds"}
        tcp_fin: {$ref: "#/components/schemas/Seconds"}
        udp: {$ref: "#/components/schemas/Seconds"}
    VIPs:
      description: The virtual addresses, which the active director has. auto means the addresses of all services, except services with vip false.
      default: auto
      oneOf:
        - {type: string, enum: [auto]}
        - {type: array, maxItems: 1024, items: {$ref: "#/components/schemas/VIP"}}
    VIP:
      type: object
      additionalProperties: false
      required: [address]
      properties:
        address: {type: string, description: "ADDRESS or ADDRESS/LENGTH; the default length is 32 or 128. Each address may be listed once."}
        network: {type: string, pattern: "^[a-z0-9-]{1,15}$", description: "Each node maps the name to an interface. The default is the node's interface for virtual addresses."}
        label: {type: string, maxLength: 15, description: "The label of an IPv4 address, such as eth0:web."}
        routes: {type: array, items: {$ref: "#/components/schemas/Route"}}
        rules: {type: array, items: {$ref: "#/components/schemas/Rule"}}
    Route:
      type: object
      description: A route that moves with its VIP. A table may have 1024 routes and rules.
      additionalProperties: false
      required: [to]
      properties:
        to: {type: string, description: "default, ADDRESS or ADDRESS/LENGTH."}
        via: {type: string, description: "The next hop, which a default route needs. Without it, the destination is on the link."}
        metric: {type: integer, format: int64, minimum: 0, maximum: 4294967295}
        table: {type: integer, format: int64, minimum: 0, maximum: 4294967295, description: "The default is the main table, 254."}
        source: {type: string, description: "A VIP, the source of connections that the director opens."}
    Rule:
      type: object
      description: A policy routing rule that moves with its VIP. It needs from, to or fwmark.
      additionalProperties: false
      required: [table]
      anyOf: [{required: [from]}, {required: [to]}, {required: [fwmark]}]
      properties:
        from: {type: string, description: "all, ADDRESS or ADDRESS/LENGTH."}
        to: {type: string, description: "all, ADDRESS or ADDRESS/LENGTH."}
        fwmark: {type: integer, format: int64, minimum: 0, maximum: 4294967295}
        table: {type: integer, format: int64, minimum: 0, maximum: 4294967295}
        priority: {type: integer, format: int64, minimum: 0, maximum: 4294967295, description: "The default is 32000."}
    Seconds: {type: [string, integer], description: "Whole seconds: a number, or text like 90s, 15m or 1h."}
    ServiceKey: {type: string, description: "tcp://ADDRESS:PORT, udp://, sctp:// ([IPv6]:PORT too), fwmark://MARK or fwmark6://MARK. A port list has ports and ranges between commas, or both protocols: tcp://ADDRESS:80,443, udp://ADDRESS:7000-7009, tcp+udp://ADDRESS:53. Responses have the ports sorted, and adjacent ones joined to a range."}
    Service:
      type: object
      additionalProperties: false
      required: [service]
      properties:
        service: {$ref: "#/components/schemas/ServiceKey"}
        name: {type: string, maxLength: 64}
        comment: {type: string, maxLength: 256}
        vip: {type: boolean, default: true, description: "With vips auto, the address is a virtual address. Not for fwmark services."}
        scheduler: {type: string, maxLength: 15, default: wlc}
        persistence: {$ref: "#/components/schemas/Persistence"}
        snat:
          description: "Source NAT to the service's address (auto), or to VIPs of its group, which new connections use in turn. Every destination must then have forward: masq."
          oneOf:
            - {type: string, enum: [auto]}
            - {type: array, items: {type: string}, minItems: 1, maxItems: 64}
        flags: {type: array, items: {type: string, enum: [one-packet, sh-fallback, sh-port, mh-fallback, mh-port, flag-1, flag-2, flag-3]}}
        checks: {type: array, maxItems: 8, items: {$ref: "#/components/schemas/CheckName"}, description: "The health checks of each destination that has no list of its own."}
        health: {$ref: "#/components/schemas/Health"}
        delete_delay: {$ref: "#/components/schemas/Seconds", description: "How long a deleted destination keeps its open connections, at most 31 days. 0 ends them at once, and is the only value for the scheduler dh. If it is missing, TCP connections get 5 minutes, unless the server fails its checks, when_down is remove, or only newer servers remain."}
        destinations: {type: array, items: {$ref: "#/components/schemas/Destination"}}
    Persistence:
      type: object
      description: Sends all connections of a client to the same destination. A service without this field, or with {}, has no persistence.
      additionalProperties: false
      required: [timeout]
      properties:
        timeout: {$ref: "#/components/schemas/Seconds"}
        netmask: {type: string, description: "IPv4."}
        prefix: {type: integer, minimum: 1, maximum: 128, description: "IPv6."}
        engine: {type: string, enum: [sip]}
    Destination:
      type: object
      additionalProperties: false
      required: [address]
      properties:
        address: {type: string, description: "ADDRESS:PORT or [IPv6]:PORT."}
        name: {type: string, maxLength: 64}
        comment: {type: string, maxLength: 256}
        forward: {type: string, enum: [masq, droute, tunnel], default: droute}
        weight: {type: integer, minimum: 0, maximum: 2147483647, default: 1}
        upper: {type: integer, minimum: 0, maximum: 2147483647}
        lower: {type: integer, minimum: 0, maximum: 2147483647}
        tunnel: {$ref: "#/components/schemas/Tunnel"}
        checks: {type: array, maxItems: 8, items: {$ref: "#/components/schemas/CheckName"}, description: "Instead of those of the service. With an empty list, the destination is not checked."}
        backup: {type: boolean, default: false, description: "Serves only while the service is below its quorum, or no other destination is healthy."}
    Groups:
      type: object
      description: The groups by their names, at most 32 with one owner and 256 anycast groups. They have at most 1024 addresses in all. An address is in one group at most, and then not in vips.
      maxProperties: 288
      additionalProperties: {$ref: "#/components/schemas/Group"}
    Group:
      type: object
      additionalProperties: false
      required: [vips]
      properties:
        vips:
          type: array
          minItems: 1
          description: Addresses. Only in a group with one owner can they have a prefix length, or be objects.
          items:
            oneOf:
              - {type: string}
              - {$ref: "#/components/schemas/VIP"}
        everywhere: {type: boolean, default: false, description: "With true, every director announces the addresses (anycast), and serve and fallback apply. Otherwise the group has one owner, and prefer and failback apply."}
        prefer: {type: array, maxItems: 16, items: {type: string}, description: "Directors by name or cluster address. Of those that are equally fit, the first gets a group that has no owner."}
        failback: {type: string, description: "From 1s to 24h. The group returns to a director that comes earlier in prefer, once that has been eligible for so long. Missing means never."}
        serve: {type: string, enum: [all, one], default: all, description: "With one, routers prefer the active director, and the others are in reserve."}
        fallback: {type: string, enum: [best, none], default: best, description: "With none, a director that does not serve announces nothing."}
    CheckName: {type: string, pattern: "^[a-z0-9._-]{1,64}$", description: "The name of a health check. tcp and ping need no definition."}
    Checks:
      type: object
      description: The definitions of health checks, by their names.
      maxProperties: 1000
      additionalProperties: {$ref: "#/components/schemas/Check"}
    Check:
      type: object
      description: Has exactly one of tcp, tls, http, grpc, dns, udp, ping, smtp and exec.
      additionalProperties: false
      anyOf: [{required: [tcp]}, {required: [tls]}, {required: [http]}, {required: [grpc]}, {required: [dns]}, {required: [udp]}, {required: [ping]}, {required: [smtp]}, {required: [exec]}]
      properties:
        tcp: {$ref: "#/components/schemas/TCPCheck"}
        tls: {$ref: "#/components/schemas/TLSCheck"}
        http: {$ref: "#/components/schemas/HTTPCheck"}
        grpc: {$ref: "#/components/schemas/GRPCCheck"}
        dns: {$ref: "#/components/schemas/DNSCheck"}
        udp: {$ref: "#/components/schemas/UDPCheck"}
        ping: {type: object, additionalProperties: false, description: "Passes when an ICMP echo reply comes."}
        smtp: {$ref: "#/components/schemas/SMTPCheck"}
        exec: {$ref: "#/components/schemas/ExecCheck"}
        interval: {$ref: "#/components/schemas/Duration", description: "From the start of one probe to the next, 200ms to 1h. The default is 2s."}
        timeout: {$ref: "#/components/schemas/Duration", description: "10ms to 1m. The default is 1s."}
        retry_interval: {$ref: "#/components/schemas/Duration", description: "To the next probe while failures are counted, 100ms to the interval. The default is a quarter of the interval."}
        rise: {type: integer, minimum: 1, maximum: 100, default: 2, description: "Successes in a row that bring a destination back."}
        fall: {type: integer, minimum: 1, maximum: 100, default: 3, description: "Failures in a row that take a destination out."}
        address: {type: string, description: "Probed instead of the destination's address."}
        port: {type: integer, minimum: 1, maximum: 65535, description: "Probed instead of the destination's port."}
        network: {type: string, pattern: "^[a-z0-9-]{1,15}$", description: "The probe leaves by the interface to which each node maps the name."}
        source: {type: string, pattern: "^[a-z0-9._-]{1,64}$", description: "The probe comes from the address to which each node maps the name."}
        mark: {type: integer, minimum: 1, maximum: 4294967295, description: "The firewall mark of the probe's packets."}
        through: {type: string, enum: [server, service], default: server, description: "service means the address of the service, by way of the destination."}
    Duration: {type: string, description: "Whole milliseconds with a unit, like 500ms, 2s or 1m."}
    Payload: {type: string, maxLength: 4096, description: "Text, or hex: and hexadecimal digits."}
    Pattern: {type: string, maxLength: 1024, description: "A regular expression (RE2), or hex: and hexadecimal digits."}
    TCPCheck:
      type: object
      description: Passes when the TCP handshake succeeds and the answer matches.
      additionalProperties: false
      properties:
        send: {$ref: "#/components/schemas/Payload"}
        expect: {$ref: "#/components/schemas/Pattern"}
    TLSCheck:
      type: object
      description: Passes when the TLS handshake succeeds.
      additionalProperties: false
      properties:
        server_name: {type: string, maxLength: 253}
        verify: {type: boolean, default: false, description: "The certificate must be valid."}
        ca: {type: string, description: "The name of a CA file in each agent's configuration. The default is the host's list."}
        cert: {type: string, description: "The name of a client certificate in each agent's configuration."}
        alpn: {type: array, maxItems: 8, items: {type: string, minLength: 1, maxLength: 255}}
    HTTPCheck:
      type: object
      description: Passes when the answer has an expected status and body. Redirects are not followed.
      additionalProperties: false
      properties:
        path: {type: string, maxLength: 1024, default: /}
        method: {type: string, default: GET}
        host: {type: string, maxLength: 253, description: "The default is the probed address."}
        headers: {type: object, maxProperties: 16, additionalProperties: {type: string, maxLength: 1024}}
        status: {type: array, maxItems: 16, items: {type: [string, integer]}, description: "Codes and ranges like 200-299, which is the default."}
        body: {$ref: "#/components/schemas/Pattern", description: "The first 64 KiB of the body match."}
        not_body: {$ref: "#/components/schemas/Pattern", description: "The first 64 KiB of the body do not match."}
        md5: {type: string, description: "Of the whole body, 32 hexadecimal digits."}
        tls: {$ref: "#/components/schemas/TLSCheck", description: "Use HTTPS."}
    GRPCCheck:
      type: object
      description: Passes when grpc.health.v1 reports SERVING.
      additionalProperties: false
      properties:
        service: {type: string, maxLength: 253, description: "The default is the whole server."}
        host: {type: string, maxLength: 253, description: "The authority. The default is tls.server_name, or else the probed address."}
        tls: {$ref: "#/components/schemas/TLSCheck"}
    DNSCheck:
      type: object
      description: Passes when a DNS server answers without an error code, and with the record that the check may require.
      additionalProperties: false
      properties:
        name: {type: string, maxLength: 253, default: "."}
        type: {type: string, maxLength: 10, default: SOA}
        over: {type: string, enum: [udp, tcp], default: udp}
        require_answer: {type: boolean, description: "The answer must have a record of that type, for the name or at the end of its CNAME records."}
        expect: {type: string, maxLength: 1024, description: "The address (A, AAAA), name (CNAME, MX, NS, PTR, SRV) or text (TXT) that one such record must have. It implies require_answer, which must then be true or omitted."}
    UDPCheck:
      type: object
      description: Passes when an answer matches; without expect, if the host is there and no ICMP error comes before the timeout.
      additionalProperties: false
      properties:
        send: {$ref: "#/components/schemas/Payload"}
        expect: {$ref: "#/components/schemas/Pattern"}
    SMTPCheck:
      type: object
      description: Passes when a mail server greets and accepts EHLO.
      additionalProperties: false
      properties:
        helo: {type: string, maxLength: 253, default: ipvs-ha}
    ExecCheck:
      type: object
      description: Passes when a command exits with status 0. A first line weight=N% of its output sets the share of the weight.
      additionalProperties: false
      required: [run]
      properties:
        run: {$ref: "#/components/schemas/CheckName", description: "The name of a command that the administrator of each director defines."}
        args: {type: array, maxItems: 16, items: {type: string, maxLength: 256}}
        absolute_weight: {type: boolean, description: "Also allows the line weight=N, up to 65535, which replaces the destination's weight."}
    Health:
      type: object
      description: How the results of health checks change a service.
      additionalProperties: false
      properties:
        quorum: {type: integer, minimum: 1, maximum: 2147483647, default: 1, description: "The sum of the weights of healthy destinations from which the service is up. Below it, healthy backups serve."}
        hysteresis: {type: integer, minimum: 0, maximum: 2147483646, default: 0, description: "The service goes down below quorum minus this number, and comes up at quorum plus this number."}
        fail_open: {type: string, default: "0%", description: "A percentage, or never. If at most this share of the weight is healthy and there is no healthy backup, all destinations get their weight."}
        slow_start: {$ref: "#/components/schemas/Seconds", description: "How long a destination that comes back gets less than its weight, at most 1h."}
        when_down: {type: string, enum: [auto, drain, remove], default: auto, description: "How the kernel stops using a destination that fails its checks."}
        remove_after: {$ref: "#/components/schemas/Seconds", description: "How long a destination that fails its checks may keep its connections at weight 0, at most 24h. The default is no limit."}
    Tunnel:
      type: object
      additionalProperties: false
      properties:
        type: {type: string, enum: [ipip, gue, gre], default: ipip}
        port: {type: integer, minimum: 1, maximum: 65535, description: "The UDP port, which gue needs."}
        checksum: {type: string, enum: [nocsum, csum, remcsum], default: nocsum}
    Write:
      type: object
      additionalProperties: false
      required: [changes]
      properties:
        id: {type: string, minLength: 1, maxLength: 64, description: "See the header Idempotency-Key of PUT /v1/table."}
        by: {type: string, description: "The author's name. Only root may set it; for other callers it is the name of their user."}
        if_revision: {type: integer, minimum: 0, description: "The write is refused when the table has another revision."}
        changes: {type: array, minItems: 1, items: {$ref: "#/components/schemas/Change"}}
    Rollback:
      type: object
      additionalProperties: false
      properties:
        id: {type: string, minLength: 1, maxLength: 64, description: "See the header Idempotency-Key of PUT /v1/table."}
        by: {type: string, description: "The author's name. Only root may set it; for other callers it is the name of their user."}
        if_revision: {type: integer, minimum: 0, description: "The rollback is refused when the table has another revision."}
    Revision:
      type: object
      required: [revision]
      properties:
        revision: {type: integer}
        time: {type: string, format: date-time, description: "By the node's clock. Missing if it is not known, as are the next fields."}
        by: {type: string, description: "The author's name."}
        node: {type: string, description: "The node that received the change."}
        message: {type: string, description: "The reason."}
        difference: {$ref: "#/components/schemas/Difference"}
        confirm: {$ref: "#/components/schemas/Seconds", description: "The time in which the change must be confirmed, counted from time. Missing if it needs no confirmation any more."}
        vips: {$ref: "#/components/schemas/VIPChange"}
        changes: {$ref: "#/components/schemas/ChangeLines"}
        foreign: {type: boolean, description: "Only on the newest revision, and for a limited token: it has changed something outside the token's services."}
    ChangeLines:
      type: object
      description: What a revision changed, for people. The lines do not contain what a health check sends, expects or runs.
      required: [lines]
      properties:
        lines: {type: array, maxItems: 20, items: {type: string}}
        more: {type: integer, description: "Lines that were left out."}
    TableChange:
      type: object
      description: Two tables, with their settings, and the services that are not the same in both.
      required: [before, after]
      properties:
        before: {$ref: "#/components/schemas/Table"}
        after: {$ref: "#/components/schemas/Table"}
    Change:
      type: object
      description: One edit of the table. The schemas in oneOf say what each value of op does, and which fields it needs. It ignores the other fields. To set or delete an object that does not exist gives status 404.
      additionalProperties: false
      required: [op]
      oneOf:
        - {$ref: "#/components/schemas/AddService"}
        - {$ref: "#/components/schemas/SetService"}
        - {$ref: "#/components/schemas/DeleteService"}
        - {$ref: "#/components/schemas/AddDestination"}
        - {$ref: "#/components/schemas/SetDestination"}
        - {$ref: "#/components/schemas/DeleteDestination"}
        - {$ref: "#/components/schemas/SetSync"}
        - {$ref: "#/components/schemas/SetTimeouts"}
        - {$ref: "#/components/schemas/SetVIPs"}
        - {$ref: "#/components/schemas/SetChecks"}
        - {$ref: "#/components/schemas/SetGroups"}
        - {$ref: "#/components/schemas/SetPersistentClients"}
      properties:
        op: {type: string, enum: [add-service, set-service, delete-service, add-destination, set-destination, delete-destination, set-sync, set-timeouts, set-vips, set-checks, set-groups, set-persistent-clients]}
        key: {$ref: "#/components/schemas/ServiceKey", description: "The service that the change concerns. Its name does not work here."}
        service: {$ref: "#/components/schemas/Service", description: "The settings, without destinations. Its field service must equal key."}
        destination: {$ref: "#/components/schemas/Destination"}
        address: {type: string, description: "The destination to delete, as ADDRESS:PORT or [IPv6]:PORT."}
        sync: {$ref: "#/components/schemas/Sync"}
        timeouts: {$ref: "#/components/schemas/Timeouts"}
        vips: {$ref: "#/components/schemas/VIPs"}
        groups: {$ref: "#/components/schemas/Groups"}
        checks: {$ref: "#/components/schemas/Checks"}
        persistent_clients: {$ref: "#/components/schemas/PersistentClients"}
    AddService:
      description: >-
        Adds a service without destinations. Add those with add-destination, in the same request if you like. Status 409 means that the
        service exists.
      x-role: operator
      x-limited-token: true
      x-effect: adds
      required: [op, key, service]
      properties: {op: {enum: [add-service]}}
      examples:
        - {"op": "add-service", "key": "tcp://10.9.0.100:443", "service": {"service": "tcp://10.9.0.100:443", "name": "secure", "checks": ["tcp"]}}
    SetService:
      description: >-
        Replaces all settings of a service, and keeps its destinations. A name, persistence, checks or any other field that you leave out is
        removed, or gets its default. So start from the answer of GET /v1/service, without its destinations. The loss of checks or
        persistence gives the warning drops-settings.
      x-role: operator
      x-limited-token: true
      x-effect: replaces
      required: [op, key, service]
      properties: {op: {enum: [set-service]}}
      examples:
        - {"op": "set-service", "key": "tcp://10.9.0.100:80",
           "service": {"service": "tcp://10.9.0.100:80", "name": "web", "scheduler": "wrr", "persistence": {"timeout": "5m", "netmask": "255.255.255.0"}, "checks": ["web"]}}
    DeleteService:
      description: >-
        Deletes a service with its destinations.
      x-role: operator
      x-limited-token: true
      x-effect: deletes
      required: [op, key]
      properties: {op: {enum: [delete-service]}}
      examples:
        - {"op": "delete-service", "key": "tcp://10.9.0.100:80"}
    AddDestination:
      description: >-
        Adds a real server to a service. It takes no setting from the other servers, so set forward unless they use droute. Status 409 means
        that the service has the server.
      x-role: operator
      x-limited-token: true
      x-effect: adds
      required: [op, key, destination]
      properties: {op: {enum: [add-destination]}}
      examples:
        - {"op": "add-destination", "key": "tcp://10.9.0.100:80", "destination": {"address": "10.9.0.23:80", "name": "web3", "forward": "droute"}}
    SetDestination:
      description: >-
        Replaces all settings of the real server at destination.address. Each field that you leave out is removed, or gets its default:
        weight becomes 1, forward becomes droute, and the service's checks apply. So start from the server's entry in the answer of GET
        /v1/service. The loss of checks gives the warning drops-settings.
      x-role: operator
      x-limited-token: true
      x-effect: replaces
      required: [op, key, destination]
      properties: {op: {enum: [set-destination]}}
      examples:
        - {"op": "set-destination", "key": "tcp://10.9.0.100:80", "destination": {"address": "10.9.0.22:80", "forward": "droute", "weight": 5}}
    DeleteDestination:
      description: >-
        Deletes a real server from a service. The service's delete_delay and the parameter now say when its connections end.
      x-role: operator
      x-limited-token: true
      x-effect: deletes
      required: [op, key, address]
      properties: {op: {enum: [delete-destination]}}
      examples:
        - {"op": "delete-destination", "key": "tcp://10.9.0.100:80", "address": "10.9.0.22:80"}
    SetSync:
      description: >-
        Replaces all settings of the connection sync. Each field that you leave out gets its default.
      x-role: operator
      x-limited-token: false
      x-effect: replaces
      required: [op, sync]
      properties: {op: {enum: [set-sync]}}
      examples:
        - {"op": "set-sync", "sync": {"id": 7, "transport": "cluster"}}
    SetTimeouts:
      description: >-
        Replaces all three timeouts. The table no longer sets one that you leave out, and each kernel keeps the value that it has.
      x-role: operator
      x-limited-token: false
      x-effect: replaces
      required: [op, timeouts]
      properties: {op: {enum: [set-timeouts]}}
      examples:
        - {"op": "set-timeouts", "timeouts": {"tcp": "1h", "udp": "2m"}}
    SetVIPs:
      description: >-
        Replaces the whole list of virtual addresses outside groups, with their routes and rules. An address that you leave out is removed.
      x-role: operator
      x-limited-token: false
      x-effect: replaces
      required: [op, vips]
      properties: {op: {enum: [set-vips]}}
      examples:
        - {"op": "set-vips", "vips": [{"address": "10.9.0.100/24",
           "routes": [{"to": "default", "via": "10.9.0.1", "table": 7}], "rules": [{"from": "10.9.0.100", "table": 7}]}]}
    SetChecks:
      description: >-
        Replaces all definitions of health checks. A definition that you leave out is deleted, which is refused while a service or a server
        uses it.
      x-role: operator
      x-limited-token: false
      x-effect: replaces
      required: [op, checks]
      properties: {op: {enum: [set-checks]}}
      examples:
        - {"op": "set-checks", "checks": {"web": {"http": {"path": "/healthz"}, "interval": "5s"}, "replica": {"exec": {"run": "replica-lag"}}}}
    SetGroups:
      description: >-
        Replaces all groups. A group that you leave out is deleted.
      x-role: operator
      x-limited-token: false
      x-effect: replaces
      required: [op, groups]
      properties: {op: {enum: [set-groups]}}
      examples:
        - {"op": "set-groups", "groups": {"mail": {"vips": ["10.9.0.110", {"address": "10.9.0.111/24"}], "prefer": ["d2"]}}}
    SetPersistentClients:
      description: >-
        Replaces the setting persistent_clients of the table.
      x-role: operator
      x-limited-token: false
      x-effect: replaces
      required: [op, persistent_clients]
      properties: {op: {enum: [set-persistent-clients]}}
      examples:
        - {"op": "set-persistent-clients", "persistent_clients": "stay"}
    WriteResult:
      type: object
      required: [revision, changed, pending]
      properties:
        revision: {type: integer, description: "The table's revision after the write."}
        changed: {type: boolean, description: "False when the table already had this content."}
        difference: {$ref: "#/components/schemas/Difference"}
        repeated: {type: boolean, description: "This is the result of an earlier write with the same id."}
        pending:
          type: array
          description: Directors whose kernels do not hold the write yet.
          items: {$ref: "#/components/schemas/PendingNode"}
        skipped: {type: array, items: {type: string}, description: "Directors that are unreachable or whose disks refuse writes. The write did not wait for them."}
        vips: {$ref: "#/components/schemas/VIPChange"}
        warnings: {type: array, items: {$ref: "#/components/schemas/Warning"}}
        restored: {$ref: "#/components/schemas/Restored"}
        leaving: {type: array, items: {$ref: "#/components/schemas/LeavingServer"}}
    LeavingServer:
      type: object
      description: A real server that keeps its open connections for a time after the change has deleted it.
      required: [address, delay]
      properties:
        address: {type: string, description: "ADDRESS:PORT"}
        delay: {$ref: "#/components/schemas/Seconds"}
    BackupInfo:
      type: object
      required: [cluster, node, time, revision, services, vip_count, drains, tokens]
      properties:
        cluster: {type: string}
        node: {type: string, description: "The node that made the backup."}
        time: {type: string, format: date-time}
        revision: {type: integer}
        services: {type: integer}
        vip_count: {type: integer}
        drains: {type: integer, description: "The number of drained real servers."}
        tokens: {type: integer}
    Restored:
      type: object
      description: What a restore brings besides the table.
      required: [backup]
      properties:
        backup: {$ref: "#/components/schemas/BackupInfo"}
        changes: {type: array, items: {$ref: "#/components/schemas/RestoredItem"}}
    RestoredItem:
      type: object
      required: [kind, name]
      properties:
        kind: {type: string, description: "server, director or token."}
        name: {type: string}
        before: {type: string, description: "As text. Missing if there is no such drain or token, or the director has its defaults."}
        after: {type: string, description: "Like before."}
    RestorePlan:
      type: object
      required: [restored]
      properties:
        restored: {$ref: "#/components/schemas/Restored"}
        only_initial: {type: boolean, description: "Only vip.initial has changed the table, so the restore needs no allow_deletes."}
        vips: {$ref: "#/components/schemas/VIPChange"}
        warnings: {type: array, items: {$ref: "#/components/schemas/Warning"}}
    Proposal:
      type: object
      description: Has exactly one of its fields, each of which stands for the operation with that body. In replace, a table without the key services counts as one with none.
      additionalProperties: false
      minProperties: 1
      maxProperties: 1
      properties:
        changes: {type: array, minItems: 1, items: {$ref: "#/components/schemas/Change"}}
        replace: {$ref: "#/components/schemas/Table"}
        rollback: {type: integer, description: "A revision in the history."}
        drain: {$ref: "#/components/schemas/Drain"}
    Plan:
      type: object
      properties:
        alone: {type: string, description: "The half of a pair that serves alone. Missing otherwise."}
        vips: {$ref: "#/components/schemas/VIPChange"}
        warnings: {type: array, items: {$ref: "#/components/schemas/Warning"}}
        changes: {$ref: "#/components/schemas/ChangeLines", description: "What a rollback would change. Missing for other proposals."}
        leaving: {type: array, items: {$ref: "#/components/schemas/LeavingServer"}}
    VIPChange:
      type: object
      description: The virtual addresses that a change adds, removes and moves, and the groups that it affects. Missing when there are none.
      properties:
        added: {type: array, items: {type: string}}
        removed: {type: array, items: {type: string}}
        grouped: {type: array, items: {type: string}, description: "They move from the active director to an anycast group."}
        ungrouped: {type: array, items: {type: string}, description: "They move from an anycast group to the active director."}
        regrouped: {type: array, items: {type: string}, description: "They stay in the table, and enter or leave a group with one owner."}
        groups: {type: array, items: {$ref: "#/components/schemas/GroupChange"}, description: "The groups that differ, sorted by name."}
    GroupChange:
      type: object
      required: [name, change]
      properties:
        name: {type: string}
        change: {type: string, description: "As text: added, removed, or changed with the details."}
    Warning:
      type: object
      description: A way in which a change may stop traffic.
      required: [code, message]
      properties:
        code: {type: string, description: "no-director, node-address, few-directors, in-use, subnet, routing, no-route, lost-route, no-gateway, diverts, unchecked, no-vip, drained, shared-name, passed-name, no-server, mixed-forward, mixed-port, odd-check, odd-keys, ftp, odd-sync, no-anycast, odd-anycast, no-group, odd-group, no-member, lost-primary, lost-check, two-primaries, no-forwarding, no-scheduler, lacks, host-wide, new-source, new-service, no-downgrade, has-clients, missing-key, silent, drops-settings, breaks-connections, reshuffles, server-setup, snat-protocol, shared-port or director-server. Later versions may add codes."}
        message: {type: string}
        blocks: {type: boolean, description: "The change is refused without force."}
    Difference:
      type: object
      description: The changes by this write. Missing when nothing has changed, and when the write was repeated.
      required: [settings, added, changed, deleted]
      properties:
        settings: {type: boolean, description: "Whether sync, timeouts, persistent_clients, vips, groups or checks changed."}
        added: {type: integer, description: "Number of new services."}
        changed: {type: integer, description: "Number of services whose settings or destinations changed."}
        deleted: {type: integer, description: "Number of deleted services."}
    PendingNode:
      type: object
      required: [node, reason]
      properties:
        node: {type: string}
        reason: {type: string}
    Status:
      type: object
      required: [cluster, leader, revision, services, vip_count, faults, nodes, warnings]
      properties:
        cluster: {type: string}
        leader: {type: string, description: "A node's name; empty when there is no leader."}
        revision: {type: integer}
        services: {type: integer, description: "Virtual services in the table."}
        vip_count: {type: integer, description: "Virtual addresses in the table, outside groups."}
        serving: {$ref: "#/components/schemas/Serving"}
        faults: {type: array, items: {$ref: "#/components/schemas/Fault"}, description: "Each cause once for all nodes that have it, most serious first. The first fault is an outage when clients get nothing, as when no director serves, or when a VIP has two owners."}
        nodes: {type: array, items: {$ref: "#/components/schemas/NodeStatus"}}
        warnings: {type: array, items: {type: string}, description: "The faults of the cluster as a whole, as text."}
        groups: {type: array, items: {$ref: "#/components/schemas/GroupSummary"}, description: "The groups of anycast addresses. Missing if the table has none."}
        default_group: {$ref: "#/components/schemas/GroupSummary"}
        vips: {type: array, maxItems: 100, items: {$ref: "#/components/schemas/VIPState"}, description: "The first addresses, including those of groups. /v1/vips has all."}
        judgement: {$ref: "#/components/schemas/Judgement"}
        answered_by: {type: string, description: "The address in nodes of the agent that was asked. Missing before the node is a member."}
        unconfirmed: {type: boolean, description: "The table comes from the log of the member that was asked, which has no leader. A revision of 0 is then unknown. Absent when false."}
    Judgement:
      type: object
      description: How the cluster is doing. The first line of status, its exit status, the metrics and the page show it.
      required: [state, service, one_owner, working, current_table, standby]
      properties:
        state: {type: string, enum: [ok, attention, outage], description: "The severity of the first fault; ok if there are only notes."}
        service: {type: string, description: "What clients get. full; degraded: servers are down, or only reserves or half of a pair serve; partial: some clients get nothing, or may get nothing; none; idle: the table is empty."}
        title: {type: string, description: "The worst news in a few words. Missing if there is none."}
        cause: {type: string, description: "Of an outage, as text."}
        one_owner: {type: string, description: "Each VIP has exactly one owner, and each group a director that announces it. Like the next three fields: yes; no, which includes unknown; or excused: on purpose, or in a period of grace."}
        working: {type: string, description: "The owner is connected, and what it tracks works there."}
        current_table: {type: string, description: "Every member has the current table."}
        standby: {type: string, description: "Another director could take over."}
    VIPState:
      type: object
      description: A virtual address. If holders and unknown are empty, no director has it.
      required: [address, services, holders]
      properties:
        address: {type: string, description: "With its prefix length."}
        network: {type: string}
        label: {type: string}
        group: {type: string, description: "Its group of anycast addresses."}
        implied: {type: boolean, description: "A service implies it, because vips is auto."}
        services: {type: integer, description: "Virtual services on this address."}
        holders: {type: array, items: {type: string}, description: "The directors that have it, or serve its group."}
        reserve: {type: array, items: {type: string}, description: "The directors that keep its group in reserve."}
        unknown: {type: array, items: {type: string}, description: "The directors that may have it, but do not tell."}
    Timeline:
      type: object
      required: [now, periods, silent]
      properties:
        now: {type: string, format: date-time}
        periods: {type: array, maxItems: 500, items: {$ref: "#/components/schemas/Period"}, description: "The role of the active director, oldest first, without a hole. Periods overlap if clocks differ, or if both halves of a pair served."}
        groups: {type: array, maxItems: 500, items: {$ref: "#/components/schemas/Period"}, description: "When a director served a group, oldest first. A group with one owner also has the periods in between, as in periods."}
        silent: {type: array, items: {$ref: "#/components/schemas/SilentNode"}}
    Period:
      type: object
      required: [state, start, cause]
      properties:
        state: {type: string, description: "serving; moving: between two directors in a planned move; nobody: an outage, also while the owner cannot serve its clients; or unknown: the record cannot tell whether clients were served."}
        node: {type: string}
        group: {type: string}
        one_owner: {type: boolean, description: "The group has one owner. Absent for an anycast group."}
        start: {type: string, format: date-time, description: "By the clock of the agent that answers; for anycast groups and events from before 0.6.0, by the node's."}
        end: {type: string, format: date-time, description: "Missing if the period goes on."}
        cause: {type: string, description: "Of the start, as text."}
        end_cause: {type: string}
        end_estimated: {type: boolean, description: "The node crashed and recorded no end. end is the last proof of service; with events from before 0.5.0, the latest possible time."}
        start_estimated: {type: boolean, description: "The outage begins at the last proof of service, and so may have been shorter."}
        estimate: {type: boolean, description: "As in RecordedOutage."}
        at_least: {type: boolean, description: "As in RecordedOutage."}
    Outages:
      type: object
      required: [now, outages, silent]
      properties:
        now: {type: string, format: date-time}
        recorded_since: {type: string, format: date-time, description: "The start of the record. Missing if no director has served yet."}
        outages: {type: array, items: {$ref: "#/components/schemas/RecordedOutage"}}
        silent: {type: array, items: {$ref: "#/components/schemas/SilentNode"}}
    RecordedOutage:
      type: object
      required: [state, start, length_ms, groups, causes]
      properties:
        state: {type: string, description: "nobody: the clients of the groups got nothing; partial: those of some services got nothing or, without services and more_services, those of a tracked program; or unknown: the record cannot tell."}
        start: {type: string, format: date-time, description: "The last proof of service."}
        end: {type: string, format: date-time, description: "Missing if the outage goes on."}
        length_ms: {type: integer, description: "Until end, or else until now."}
        estimate: {type: boolean, description: "The length may be off by more than 2 s. It errs on the long side, except with at_least."}
        at_least: {type: boolean, description: "Clients may have got nothing for longer."}
        exact: {type: boolean, description: "start and end are when health checks or an operator took the servers out and put them back, as in the events."}
        groups: {type: array, items: {type: string}}
        services:
          type: array
          description: The services and ports that have failed for reasons of their own. With the state nobody, all others have failed too.
          items:
            type: object
            required: [service]
            properties:
              service: {type: string, description: "Its key."}
              name: {type: string, description: "The name that it had then."}
        more_services: {type: boolean, description: "More services have failed than the record can name."}
        causes: {type: array, items: {type: string}, description: "As text."}
        ended_by: {type: string, description: "The director that served afterwards, if that is known."}
    GroupSummary:
      type: object
      description: The names of the directors, by what they do for a group, and what its clients get. The group default is not in groups, but in default_group.
      required: [name, vips, vip_count, serving, reserve, withdrawn, unknown]
      properties:
        name: {type: string}
        vips: {type: array, maxItems: 100, items: {type: string}, description: "The group's first addresses."}
        vip_count: {type: integer, description: "All its addresses."}
        serve_one: {type: boolean, description: "Only the active director is meant to serve."}
        serving: {type: array, items: {type: string}}
        reserve: {type: array, items: {type: string}}
        withdrawn: {type: array, items: {type: string}}
        unknown: {type: array, items: {type: string}, description: "They cannot be reached, or do not know the group yet."}
        clients: {type: string, enum: [served, partly served, not served, unknown], description: "What the group's clients get. Missing for a group without VIPs or services."}
        why: {type: string, description: "Why clients is not served, for people."}
        one_owner: {type: boolean, description: "It is no anycast group, and serving should have one name. Only such a group has the next four fields."}
        owner: {$ref: "#/components/schemas/Serving"}
        standby: {type: array, items: {type: string}, description: "The other directors that are eligible for the group."}
        prefer: {type: array, items: {type: string}, description: "The group's prefer in the table."}
        waiting: {type: array, items: {type: string}, description: "Those of vips that nobody serves, because they are changing groups."}
    Serving:
      type: object
      description: The director that serves. It has the lease, and its kernel balances traffic. Missing when no director serves.
      required: [node, seconds, cause]
      properties:
        node: {type: string}
        seconds: {type: integer, description: "Time since it began to serve."}
        cause: {type: string, description: "Why this director serves, as text. Empty when the cause is not known yet."}
        cause_seconds: {type: integer, description: "The age of a cause that tells how the director got its role. It exceeds seconds if the VIPs came later. Absent when 0."}
        first: {type: boolean, description: "The director took over from no other, as at a first start. Absent when false."}
        changes: {type: string, description: "With alone: whether changes are accepted, in words for people."}
        alone: {type: boolean, description: "Half of a pair serves without a majority. cause then says why, and seconds is 0 if only its beacons are heard. Absent when false."}
        vips_wait: {type: boolean, description: "The director has none of its VIPs yet, because another program still has them. Absent when false, and in the report of a single node."}
    PairStatus:
      type: object
      description: One director's half of a pair. Missing when the rules of a pair do not apply, and for an unreachable node.
      required: [peer, alone, peer_alone, hears_peer, heard_by_peer, paths]
      properties:
        peer: {type: string, description: "The name of the other half."}
        alone: {type: boolean, description: "This director serves without a majority."}
        changes_alone: {type: boolean, description: "This director accepts changes without its stopped peer. Absent when false."}
        outdated: {type: boolean, description: "It may lack changes that its peer has accepted in that way. Absent when false."}
        peer_alone: {type: boolean, description: "The other half does, by its beacons."}
        hears_peer: {type: boolean, description: "On any path."}
        heard_by_peer: {type: boolean, description: "Also false if the peer is not heard."}
        paths: {type: array, items: {$ref: "#/components/schemas/BeaconPath"}}
    BeaconPath:
      type: object
      required: [name]
      properties:
        name: {type: string, description: "Such as cluster port, link eth0 or gateway 10.9.0.1."}
        problem: {type: string, description: "Absent when the path works in both directions."}
    Fault:
      type: object
      description: One problem of the cluster or of some nodes.
      required: [code, severity, blocks, nodes, message]
      properties:
        code: {type: string, description: "For programs, such as no-ipvs, firewall or kube-proxy. Later versions may add codes."}
        severity: {type: string, enum: [outage, attention, note], description: "outage: clients get nothing, or a VIP has two owners; attention: an operator must act; note: planned, temporary, or for information."}
        blocks: {type: boolean, description: "A director with this fault cannot serve."}
        nodes: {type: array, items: {type: string}, description: "The nodes that have this fault. Empty: the cluster as a whole, or the node whose status lists the fault."}
        object: {type: string, description: "For people, like message and remedy: the wording may change."}
        message: {type: string}
        remedy: {type: string, description: "What an operator can do."}
        address: {type: string, description: "The virtual address that it concerns. Like the next five fields, it is missing if it does not apply."}
        interface: {type: string, description: "The network interface that it concerns, or that of the address."}
        service: {type: string, description: "The service that it concerns, such as tcp://10.9.0.100:80."}
        ports: {type: string, description: "The only ports of that address or service that it concerns, such as tcp://10.9.0.100:80,443."}
        group: {type: string, description: "The group that it concerns."}
        more: {type: integer, description: "The number of further addresses or services with the same fault."}
        everywhere: {type: string, description: "Set if an outage comes from a check that fails wherever it runs, and so may be broken itself. It says where, such as every director."}
        impact: {type: string, description: "What an outage means for clients, as text, such as NOBODY SERVES."}
        groups: {type: array, items: {type: string}, description: "The only groups for which a director's fault counts; default may be one. Missing if it counts for all."}
        counts: {type: object, additionalProperties: {type: integer}, description: "The number of services or addresses in each of groups, if the fault stands for those of several."}
        reason: {type: string, description: "The cause of an outage as a sentence, where nodes, object and message do not say enough."}
        unready: {type: boolean, description: "A standby with this fault could not start its program. It stays eligible, as a last resort."}
        planned: {type: boolean, description: "A fault that is no note follows from an operator's choice, such as a drain. No wait ends it, so a deployment may go on."}
    Tracked:
      type: object
      required: [kind, name]
      properties:
        kind: {type: string, description: "The entry's key, such as process or http."}
        name: {type: string, description: "What it tracks, without arguments and queries."}
        primary: {type: boolean, description: "The entry marks the primary."}
        optional: {type: boolean, description: "Directors on which the entry passes come first. Failing it is no fault."}
        owner_only: {type: boolean, description: "The entry counts only on the owner of its groups. Elsewhere, and while its program starts, its state is idle."}
        state: {type: string, description: "passing, failing, idle, or unknown: there is no current result."}
        cause: {type: string, description: "Why it does not pass."}
        remedy: {type: string, description: "Set if a command may be failing for lack of rights."}
        hooked: {type: boolean, description: "Whether a hook active starts the program of an entry with owner_only. Missing for other entries."}
        second_copy: {type: boolean, description: "The entry is idle, but its program runs on this standby."}
        never_passed: {type: boolean, description: "An entry without primary or owner_only has been failing since the agent began to track it, as a mistyped one would be."}
        unready: {type: boolean, description: "The entry is idle, and this standby could not start its program. A fault says why."}
        groups: {type: array, items: {type: string}, description: "It counts only for these groups, of which default may be one. Missing if it counts for all."}
    GroupStatus:
      type: object
      description: The state of a group on one director.
      required: [name, state]
      properties:
        name: {type: string}
        state: {type: string, description: "serving: this director is the owner, or routers prefer it for an anycast group. reserve: they use it only if no director serves. withdrawn: it is not the owner, or announces nothing."}
        reason: {type: string, description: "Why the director does not serve all addresses of the group."}
        seconds: {type: integer, description: "Since the director began to serve the group. Missing if it does not serve it."}
        traffic: {$ref: "#/components/schemas/GroupTraffic"}
        one_owner: {type: boolean, description: "It is no anycast group. Only such a group has the next two fields."}
        eligible: {type: boolean, description: "Nothing speaks against this director as the owner."}
        share: {$ref: "#/components/schemas/GroupShare"}
    GroupShare:
      type: object
      description: A director's part in a group with one owner. Each field means for that group what the field of NodeStatus means for the default group.
      required: [vip_count]
      properties:
        serving: {$ref: "#/components/schemas/Serving"}
        obstacles: {type: array, items: {type: string}}
        primary: {type: string}
        fence: {type: string}
        vip_count: {type: integer}
        stretch: {$ref: "#/components/schemas/Stretch"}
    GroupTraffic:
      type: object
      description: What the services of a group receive on one director, averaged over the last few seconds. Missing if it is not known, as for a group without services.
      required: [packets_per_second, connections_per_second, age_seconds]
      properties:
        packets_per_second: {type: integer, minimum: 0}
        connections_per_second: {type: integer, minimum: 0}
        age_seconds: {type: integer, description: "Since the director read the counters."}
    NodeStatus:
      type: object
      required: [name, role, state, eligible, obstacles, drained, preference, raft, voter, applied_revision, sync_daemons, vips, vip_count, fence, foreign, foreign_services, drift_repaired, errors, faults]
      properties:
        name: {type: string}
        address: {type: string, description: "HOST:PORT in the cluster."}
        practice: {type: boolean, description: "The agent runs with --dev, and keeps its table in memory. It serves no traffic, and is not meant to. Absent when false."}
        secret: {type: string, description: "What the node has as cluster.secret_file: set, for a file; none; or omitted. Absent for a node that cannot be reached, or runs 0.8.0."}
        secrets: {type: array, maxItems: 2, items: {type: string}, description: "The fingerprints of the secrets that its agent has loaded, the one in use first. Absent for the role read, for limited tokens, and in the stream."}
        stage: {type: string, description: "How long its agent has run: starting, under 10 s; warming, under a minute; or running."}
        unserved:
          type: array
          maxItems: 100
          description: The services whose traffic this director carries, and of which some new clients get nothing although the servers pass their checks.
          items:
            type: object
            required: [service, cause, age_ms]
            properties:
              service: {type: string}
              all: {type: boolean, description: "No new client of the service gets an answer."}
              cause: {type: string}
              age_ms: {type: integer, description: "The time since the director last had no sign of this."}
        signs:
          type: array
          description: What the director sees of the clients' way, for the groups that it serves. The field clients of a group has the result.
          items:
            type: object
            required: [group]
            properties:
              group: {type: string}
              listens: {type: boolean, description: "A tracked program listens for the group's VIPs."}
              closed_port: {type: string, description: "Says that a tracked program, which passes its check, no longer listens for them."}
              reconfigured: {type: boolean, description: "It seems to run without that port on purpose."}
              unstarted: {type: string, description: "Says why a check with owner_only has had no result, if the hook active could not run either."}
              silent: {type: string, description: "A VIP interface on which nothing is heard, although a gateway used to answer."}
              unanswered: {type: boolean, description: "The group's last owner has found all servers broken or full, and no client has got through since."}
              stays_closed: {type: boolean, description: "closed_port has lasted for longer than a restart takes."}
              refuted: {type: integer, description: "The number of services whose clients get replies, although no server passes its ping or TCP check."}
              serves_port: {type: boolean, description: "A port of the group still has clients, while those of another fail."}
              replies: {type: boolean, description: "A new connection has got a reply since the director found its last reason to doubt that."}
              program_replies: {type: boolean, description: "That reply came from a program on the director, which may be the tracked one."}
        measurement:
          type: object
          description: What the director has seen of its clients' TCP connections. Missing from a witness.
          properties:
            obstacle: {type: string, description: "Why the director measures nothing, as text."}
            udp_services: {type: integer, description: "The number of services whose UDP clients are not measured."}
            omitted_addresses: {type: integer, description: "The number of addresses that are not measured, because there are too many."}
            ports:
              type: array
              maxItems: 100
              description: The ports with recent clients on the addresses that the director serves, the worst first.
              items:
                type: object
                required: [address, group, state, failed, sampled]
                properties:
                  address: {type: string, example: "10.9.0.100:80"}
                  group: {type: string}
                  service: {type: string, description: "Missing for the port of a program, or of a service for a firewall mark."}
                  state: {type: string, description: "served, partly served, not served, no replies or unknown. Later versions may add states."}
                  failed: {type: integer}
                  sampled: {type: integer, description: "The number of connections on which the state rests."}
                  cause: {type: string, description: "What was seen, as text. Missing for a port that is served."}
                  drained: {type: boolean, description: "The port is not served because an operator has taken out all servers of its service. Absent when false."}
        gateway_lost: {type: boolean, description: "The director hears nothing on a VIP interface, not even a gateway that used to answer."}
        initial_vips: {type: array, items: {type: string}, description: "vip.initial of the node's configuration, sorted, as ADDRESS/LENGTH."}
        occupied_vips: {type: array, items: {type: string}, description: "The first virtual addresses that the active director has not added, because another program has them on its host."}
        settled_revision: {type: integer, description: "The revision that the node has known for a few seconds, so that all members should have it."}
        role: {type: string, enum: [director, witness]}
        version: {type: string, description: "Of the node's agent, when it last answered. Missing when not known."}
        state: {type: string, enum: [active, standby, witness, unreachable]}
        eligible: {type: boolean, description: "Can become the active director. When no director is eligible, the healthiest one serves, unless its primary is no or unknown, or may be stale."}
        primary: {type: string, enum: ["yes", "no", unknown], description: "Whether the tracked checks that mark the primary pass. Absent if the director has none."}
        track:
          type: array
          description: "The entries of track in the director's configuration. Absent for a witness and an unreachable node."
          items: {$ref: "#/components/schemas/Tracked"}
        obstacles: {type: array, items: {type: string}, description: "Why a director is not eligible, worst first."}
        drained: {type: boolean, description: "Set by the operator."}
        preference: {type: integer, minimum: 0, maximum: 100, description: "Set by the operator; 0 for a witness."}
        raft: {type: string, description: "leader, follower, candidate, non-voter or stopped; empty when not known."}
        voter: {type: boolean}
        applied_revision: {type: integer, description: "The newest revision that is completely in the kernel; for a witness, in its log."}
        sync_daemons: {type: array, items: {$ref: "#/components/schemas/Daemon"}}
        connections: {$ref: "#/components/schemas/ConnectionStatus"}
        sync_paths: {type: array, items: {$ref: "#/components/schemas/SyncPath"}, description: "One for each other director. Missing on a director that sends no records."}
        groups: {type: array, items: {$ref: "#/components/schemas/GroupStatus"}, description: "One for each group of anycast addresses. Missing if the table has none."}
        vips: {type: array, items: {type: string}, description: "The virtual addresses on the host; the first 1000."}
        vip_count: {type: integer, description: "Number of virtual addresses on the host."}
        fence: {type: string, description: "shut, open, off or unknown: whether packets to virtual addresses pass. Empty when the node takes no virtual addresses."}
        fence_kind: {type: string, description: "bpf, nft or off: the fence in use. Absent when the node takes no virtual addresses."}
        wait_for_standby_ms: {type: integer, description: "hooks.wait_for_standby of a director."}
        absent_seconds: {type: integer, description: "How long an unreachable member has not answered the node that reports, at least."}
        fence_reason: {type: string, description: "Why the node uses that kind of fence."}
        api: {type: string, description: "ADDRESS:PORT where other machines reach the API of the node. Not set: nowhere."}
        foreign: {type: integer, description: "Number of virtual services in the kernel that are not in the table."}
        foreign_services: {type: array, items: {$ref: "#/components/schemas/ServiceKey"}, description: "The first foreign services."}
        drift_repaired: {type: integer, description: "Number of objects that another program changed and the agent repaired, since the agent's start."}
        errors: {type: array, items: {$ref: "#/components/schemas/ObjectError"}}
        serving: {$ref: "#/components/schemas/Serving"}
        stretch: {$ref: "#/components/schemas/Stretch"}
        pace: {$ref: "#/components/schemas/Pace"}
        pair: {$ref: "#/components/schemas/PairStatus"}
        faults: {type: array, items: {$ref: "#/components/schemas/Fault"}, description: "The faults of this node."}
    Pace:
      type: object
      description: How punctual a node is, in microseconds. timers_us and grants_us are the worst values of the last ten minutes.
      required: [lease_us, tick_us, timers_us, grants_us, write_us]
      properties:
        lease_us: {type: integer, description: "The length of a lease in the node's configuration; 0: no leases."}
        tick_us: {type: integer, description: "The tick of the kernel."}
        timers_us: {type: integer, description: "By how much a timer was late."}
        grants_us: {type: integer, description: "How long the voters took to renew the node's lease; 0: it had none."}
        write_us: {type: integer, description: "How long it takes to write one entry of the log to disk, on average."}
    Stretch:
      type: object
      description: The node's lease is longer than the configured one, because of overload. Missing otherwise.
      required: [lease_us, cause, seconds]
      properties:
        lease_us: {type: integer, description: "The length of the lease, in microseconds."}
        cause: {type: string, description: "One word: slow-voters, slow-leader, no-leader, failover or inherited. Later versions may add causes."}
        seconds: {type: integer, description: "For how long it has been stretched."}
    ConnectionStatus:
      type: object
      description: What the kernel of a director knows of the clients' connections. Missing for a witness.
      required: [entries, known, repaired, dropped, deaf]
      properties:
        entries: {type: integer, description: "In the kernel's connection table: connections and persistence templates."}
        buckets: {type: integer, description: "Size of the kernel's hash table. Missing when not known yet."}
        known: {type: boolean, description: "The kernel is proven to know all connections of the active director."}
        known_ms: {type: integer, description: "Age of the last proof. Missing when there is none, and for the active director."}
        compared: {type: integer, description: "Entries of the active director in the last complete comparison."}
        problem: {type: string, description: "Why known is false."}
        remedy: {type: string, description: "What an operator can do about the problem."}
        repaired: {$ref: "#/components/schemas/Repaired"}
        dropped: {type: integer, description: "Sync messages for which the socket of the backup daemon had no room, since the daemon's start."}
        deaf: {type: boolean, description: "No messages of the active director's sync daemon reach this standby."}
        guessed: {type: integer, description: "Compared entries whose service or forwarding method a reader of either director does not know. It does not change known."}
        unlike: {type: integer, description: "Compared entries to which the kernel cannot give their original's service, forwarding method or server. It does not change known."}
        outdated: {type: integer, description: "Of unlike, the persistence templates that still name a server which their client has left."}
        reader: {type: string, description: "bpf or proc: how the director reads its connection table."}
        reader_problem: {type: string, description: "Why the director cannot use bpf, if it would need that for a large table or for marks."}
        snat: {$ref: "#/components/schemas/SNATStatus"}
    SNATStatus:
      type: object
      description: How near a director is to the limits of source NAT. Missing if no service has snat.
      required: [translations, ports, port_limit, entries, entry_limit]
      properties:
        translations: {type: integer, description: "Conntrack entries of services with snat, closed connections included."}
        ports: {type: integer, description: "Ports in use for the fullest combination of protocol, source and server."}
        port_limit: {type: integer, description: "Ports that each such combination has."}
        protocol: {type: string, description: "tcp or udp. Missing, like source and server, if no port is in use."}
        source: {type: string, description: "The address that the server sees."}
        server: {type: string, description: "The server, with its port."}
        entries: {type: integer, description: "Entries of the whole conntrack table."}
        entry_limit: {type: integer, description: "The sysctl net.netfilter.nf_conntrack_max, or 0 for no limit."}
        demand: {$ref: "#/components/schemas/SNATDemand"}
    SNATDemand:
      type: object
      description: The port of a server that needs the most source addresses. Missing if the director forwards no connection with snat.
      required: [protocol, server, rate, open, addresses]
      properties:
        protocol: {type: string, description: "tcp or udp."}
        server: {type: string, description: "The server, with its port."}
        rate: {type: integer, description: "New connections a second."}
        open: {type: integer, description: "Open connections."}
        addresses: {type: integer, description: "Source addresses that the new and the open connections need."}
    SyncPath:
      type: object
      description: The way of a director's sync records to one other director.
      required: [node, transport, dropped, broken]
      properties:
        node: {type: string, description: "The receiver."}
        transport: {type: string, description: "multicast or cluster."}
        delay_ms: {type: integer, description: "Longest time from a new connection until the receiver confirms it, as last measured. Missing when not measured."}
        dropped: {type: integer, description: "Messages that could not be streamed, since this director began to send. Comparisons repair them."}
        broken: {type: boolean, description: "Records do not reach the receiver's kernel."}
        problem: {type: string, description: "Why the path is broken, or why its delay is not measured."}
        remedy: {type: string, description: "What an operator can do about the problem."}
    Repaired:
      type: object
      description: Entries that an agent has corrected in the connection table of a standby, since the agent's start.
      required: [missing, elsewhere, expiring, stale]
      properties:
        missing: {type: integer, description: "The kernel did not have them."}
        elsewhere: {type: integer, description: "They led to another destination."}
        expiring: {type: integer, description: "They were about to expire, but not on the active director."}
        stale: {type: integer, description: "The active director no longer had them."}
    Daemon:
      type: object
      required: [state, interface, id]
      properties:
        state: {type: string, enum: [master, backup]}
        interface: {type: string}
        id: {type: integer}
        maxlen: {type: integer}
        group: {type: string}
        port: {type: integer}
        ttl: {type: integer}
    ObjectError:
      type: object
      required: [message]
      properties:
        object: {type: string}
        message: {type: string}
    Role: {type: string, enum: [read, operator, admin]}
    Scope: {type: array, items: {type: string}, description: "Prefixes of addresses, such as 10.9.0.64/26, and services."}
    ForgetRequest:
      type: object
      additionalProperties: false
      required: [address]
      properties:
        address: {type: string, description: "A VIP and a port, as ADDRESS:PORT."}
    Forgotten:
      type: object
      required: [address, known]
      properties:
        address: {type: string}
        known: {type: boolean, description: "A director knew something about the port."}
        missed: {type: array, items: {type: string}, description: "The directors that have not answered."}
    HookRequest:
      type: object
      additionalProperties: false
      properties:
        group: {type: string, description: "Missing: all groups with one owner."}
        force: {type: boolean, description: "Run active even if standby has not succeeded on every other director."}
    HookRun:
      type: object
      required: [group, hook]
      properties:
        group: {type: string}
        node: {type: string, description: "Missing if the group has no owner."}
        hook: {type: string, description: "standby or active."}
        error: {type: string, description: "Missing if the hook has succeeded."}
    Reloaded:
      type: object
      required: [node, file, changed, restart, warnings]
      properties:
        node: {type: string}
        file: {type: string}
        changed: {type: array, items: {type: string}, description: "The keys whose new values are in effect."}
        restart: {type: array, items: {type: string}, description: "The keys whose new values need a restart of the agent."}
        warnings: {type: array, items: {type: string}}
    Whoami:
      type: object
      required: [caller, role, only, may]
      properties:
        caller: {type: string, description: "The name of a user or token."}
        role: {$ref: "#/components/schemas/Role"}
        only: {$ref: "#/components/schemas/Scope"}
        may: {type: array, items: {type: string, enum: [drain-server, drain-director, transfer, confirm, rollback]}, description: "Actions. If only is not empty, they concern only these services."}
        local_names:
          type: array
          description: Names that a limited token took when they stood for one service or server outside its scope. Other callers do not mean the bearers in that scope.
          items:
            type: object
            required: [name, only]
            properties:
              name: {type: string}
              server: {type: boolean, description: "The name of destinations; otherwise of services."}
              only: {type: string, description: "The scope, with commas between its parts."}
    Token:
      type: object
      required: [name, role]
      properties:
        name: {type: string, pattern: "^[a-z0-9.-]{1,63}$"}
        role: {$ref: "#/components/schemas/Role"}
        only: {$ref: "#/components/schemas/Scope"}
        expires: {type: string, format: date-time, description: "The default is never."}
        created: {type: string, format: date-time, description: "Set by the node."}
        by: {type: string, description: "The caller who created the token."}
        secret_gone: {type: boolean, description: "The node lacks the cluster secret under which the token was created, and refuses the token. A new token may take its name."}
    NewToken:
      type: object
      additionalProperties: false
      required: [name, role]
      properties:
        name: {type: string, pattern: "^[a-z0-9.-]{1,63}$"}
        role: {$ref: "#/components/schemas/Role"}
        only: {$ref: "#/components/schemas/Scope"}
        expires: {type: string, format: date-time, description: "The default is never."}
        by: {type: string, description: "The author's name. Only root may set it."}
        addresses: {type: array, items: {type: string}, description: "HOST:PORT of the API for the clients of the token. The default is those of all nodes."}
    CreatedToken:
      type: object
      required: [token]
      properties:
        token: {type: string, description: "For the header Authorization, after 'Bearer '."}
    MemberSettings:
      type: object
      additionalProperties: false
      anyOf: [{required: [drained]}, {required: [preference]}]
      properties:
        drained: {type: boolean, description: "The director is active only while no other director can be."}
        preference: {type: integer, minimum: 0, maximum: 100, description: "Among equally healthy directors, the one with the highest preference takes over. The default is 50. A change causes no failover."}
        exclusive: {type: boolean, description: "Refuse the change if another director is drained. Of several such drains at the same time, only one succeeds. All members must support groups."}
        by: {type: string, description: "The author's name. Only root may set it; for other callers it is the name of their user."}
    MemberConfigured:
      type: object
      required: [changed]
      properties:
        changed: {type: boolean, description: "False when the director already had these settings."}
        still_active: {type: string, description: "Why no other director has taken over from the drained one. Missing when the director is not active."}
        unserved: {type: string, description: "The groups that other directors have not taken over from the drained one, and why."}
        warning: {type: string, description: "After a drain: stopping all drained directors would lose the majority of the voters."}
    HealthReport:
      type: object
      description: The results of the active director's checks, which decide who gets new connections.
      required: [node, servers, count, warnings]
      properties:
        node: {type: string, description: "The active director."}
        servers: {type: array, items: {$ref: "#/components/schemas/ServerHealth"}}
        count: {$ref: "#/components/schemas/HealthCount"}
        warnings: {type: array, items: {type: string}, description: "Why results are missing, or do not count."}
        selected: {type: boolean, description: "True in the answer to a query with name or server."}
    HealthCount:
      type: object
      required: [services, up, down, other]
      properties:
        services: {type: integer, description: "With checks, backups or drained servers."}
        up: {type: integer}
        down: {type: integer}
        other: {type: integer, description: "Drained, new, or without checks."}
        states: {$ref: "#/components/schemas/ServerCounts"}
    ServerCounts:
      type: object
      description: Destinations by their state, including those of services without checks. Each is counted once.
      required: [up, unchecked, new, idle, drained, ignored, down]
      properties:
        up: {type: integer, description: "Pass their checks, and get new connections."}
        unchecked: {type: integer, description: "Have no checks, and get new connections."}
        new: {type: integer, description: "Have no result yet."}
        idle: {type: integer, description: "Do not fail, but get no new connections, such as a backup or a server with weight 0."}
        drained: {type: integer}
        ignored: {type: integer, description: "Fail their checks, but get new connections."}
        down: {type: integer}
    ServerHealth:
      type: object
      required: [service, address, state, weight, serving]
      properties:
        service: {$ref: "#/components/schemas/ServiceKey"}
        address: {type: string}
        name: {type: string}
        state: {type: string, enum: [up, down, starting, new, drained, unchecked]}
        since: {type: string, format: date-time, description: "The start of the state, by the active director's clock."}
        check: {type: string}
        reason: {type: string, description: "The newest failure of the check."}
        flapping: {type: boolean, description: "The server has failed often, and has to pass for longer."}
        backup: {type: boolean}
        weight: {type: integer, description: "In the table."}
        serving: {type: integer, description: "The weight in the kernel. 0: no new connections."}
        phase: {type: string, enum: [serving, reduced, leaving, out], description: "What the kernels have: the full weight, a part of it, weight 0 with the open connections, or no such destination."}
        failing: {type: boolean, description: "A check fails. The state of a drained server does not show that."}
        deleted: {type: boolean, description: "The table lacks the server. It has the state drained until its delete_delay ends, and is in no count."}
        deadline: {type: string, format: date-time, description: "When the connections of a drained server end."}
    ServicesReport:
      type: object
      required: [node, revision, total, trouble, services]
      properties:
        node: {type: string, description: "The active director."}
        revision: {type: integer, description: "Of the table."}
        time: {type: string, format: date-time, description: "When the active director read the counters of traffic. Missing if it has not read them yet."}
        total: {type: integer, description: "Services that match the query, with or without a fault, also above its limit."}
        trouble: {type: integer, description: "Those of total with a fault."}
        alone: {type: string, description: "The half of a pair that serves alone. Missing otherwise."}
        services: {type: array, items: {$ref: "#/components/schemas/ServiceState"}, description: "The traffic of a group's services is that of all directors."}
        unknown: {type: array, items: {type: string}, description: "Directors that did not answer, so that their share of the groups' traffic is missing."}
    ServiceState:
      type: object
      description: Rates are averages of the last seconds.
      required: [service, name, scheduler, servers, up, open, connections_per_second, incoming_bytes_per_second, outgoing_bytes_per_second]
      properties:
        service: {$ref: "#/components/schemas/ServiceKey"}
        name: {type: string, description: "May be empty."}
        scheduler: {type: string}
        servers: {type: integer, description: "Destinations in the table."}
        up: {type: integer, description: "Those that get new connections and do not fail their checks."}
        states: {$ref: "#/components/schemas/ServerCounts"}
        open: {type: integer, description: "Open connections. For UDP, flows that have not timed out."}
        connections_per_second: {type: integer, description: "New connections."}
        incoming_bytes_per_second: {type: integer, description: "From clients."}
        outgoing_bytes_per_second: {type: integer, description: "To clients. 0 with droute and tunnel, because the answers do not pass the director."}
        fault: {type: string, description: "Why clients may fail, or what is wrong with servers."}
        destinations: {type: array, items: {$ref: "#/components/schemas/DestinationState"}, description: "Only if the query names the service."}
    DestinationState:
      type: object
      required: [address, name, state, reason, weight, serving, active, inactive, connections_per_second, incoming_bytes_per_second, outgoing_bytes_per_second]
      properties:
        address: {type: string}
        name: {type: string, description: "May be empty."}
        state: {type: string, enum: [up, down, starting, new, drained, unchecked]}
        reason: {type: string, description: "Of a state other than up. May be empty."}
        since: {type: string, format: date-time, description: "The start of the state, by the active director's clock."}
        backup: {type: boolean, description: "The destination gets connections only if too few others are healthy."}
        weight: {type: integer, description: "In the table."}
        serving: {type: integer, description: "The weight in the kernel. 0: no new connections."}
        active: {type: integer, description: "Established connections."}
        inactive: {type: integer, description: "Connections in other states, such as closing ones. For UDP, all."}
        persistent_clients: {type: integer, minimum: 0, description: "Clients that would return to the server. Missing if there are none, or unless the table lets them stay."}
        connections_per_second: {type: integer, description: "New connections."}
        incoming_bytes_per_second: {type: integer}
        outgoing_bytes_per_second: {type: integer}
        phase: {type: string, enum: [serving, reduced, leaving, out], description: "What the kernels have: the full weight, a part of it, weight 0 with the open connections, or no such destination."}
        failing: {type: boolean, description: "A check fails. The state of a drained server does not show that."}
        deleted: {type: boolean, description: "The table lacks the server. It has the state drained until its delete_delay ends, and is in no count."}
        deadline: {type: string, format: date-time, description: "When the connections of a drained server end."}
        totals: {$ref: "#/components/schemas/ServerTotals"}
        last_check: {$ref: "#/components/schemas/LastCheck"}
    ServerTotals:
      type: object
      description: >-
        The counters of a destination since it was added to the kernel of the director that serves it now. For an anycast group, the sums of all directors.
        Missing if the kernel lacks the destination, or if a director that may carry its traffic does not answer.
      required: [known, connections, incoming_bytes, outgoing_bytes]
      properties:
        known: {type: boolean, description: "Always true, because unknown totals are left out."}
        connections: {type: integer}
        incoming_bytes: {type: integer}
        outgoing_bytes: {type: integer, description: "0 with droute and tunnel, because replies bypass the director."}
    LastCheck:
      type: object
      description: >-
        The newest probe of the check that decides a destination's state. It may contradict that state, which changes only after several probes.
        Missing without checks, and if the newest probe had no result.
      required: [check, passed, age_ms, took_ms]
      properties:
        check: {type: string}
        passed: {type: boolean}
        reason: {type: string, description: "Why it failed."}
        age_ms: {type: integer, description: "The time since it ended."}
        took_ms: {type: number}
        at_most: {type: boolean, description: "took_ms is an upper bound, because the answers to plain TCP checks are collected in batches."}
    Probe:
      type: object
      additionalProperties: false
      required: [check, address]
      properties:
        check: {type: string, description: "The name of a check in the table."}
        definition: {$ref: "#/components/schemas/Check", description: "Used instead of the one in the table."}
        address: {type: string, description: "ADDRESS:PORT"}
        service: {$ref: "#/components/schemas/ServiceKey", description: "For a check through a service."}
    ProbeResult:
      type: object
      required: [node, passing, took_ms, steps]
      properties:
        node: {type: string, description: "The node from which the probe went."}
        passing: {type: boolean}
        share: {type: integer, description: "The percentage of its weight that the server gets."}
        weight: {type: integer, description: "What a command has reported instead of the server's weight in the table."}
        reason: {type: string, description: "Of a failure."}
        missing: {type: boolean, description: "The reason is a cause on the node, and says nothing about the server."}
        took_ms: {type: number}
        steps: {type: array, items: {$ref: "#/components/schemas/ProbeStep"}}
    ProbeStep:
      type: object
      required: [after_ms, text]
      properties:
        after_ms: {type: number, description: "Since the start of the probe."}
        text: {type: string}
    Drain:
      type: object
      additionalProperties: false
      required: [address]
      properties: &drain
        address: {type: string, description: "IP address of the real server."}
        name: {type: string, maxLength: 64, description: "The name of destinations. Without address and port, the request drains that machine, with all its addresses and ports, even later ones. The list then has one drain with the name for each address. Beside address, a request's name is ignored."}
        port: {type: integer, minimum: 0, maximum: 65535, default: 0, description: "0 means every port."}
        service: {$ref: "#/components/schemas/ServiceKey"}
        reason: {type: string, maxLength: 256}
        by: {type: string, description: "The author's name. Only root may set it; for other callers it is the name of their user."}
        since: {type: string, format: date-time, description: "Set by the agent."}
        only: {type: string, description: "A scope, with commas between its parts. The drain covers only the services in it, also later ones. The caller's scope must cover it. Not together with service. Without both fields, a drain takes the server out of all services, so it is refused if one of them is outside the scope of a limited token. Otherwise that token's scope is stored here."}
        deadline: {$ref: "#/components/schemas/Seconds", description: "The time after since at which the remaining connections end, at most 31 days. 0 means now; without the field they never do. A repeated drain keeps since, and can only bring the end forward."}
        ended: {type: boolean, description: "The deadline has passed, and the kernels lack the server until the drain ends. Set by the agent."}
    DrainRequest:
      type: object
      additionalProperties: false
      anyOf: [{required: [address]}, {required: [name]}]
      properties: *drain
    DrainedServer:
      type: object
      required: [drain, services]
      properties:
        drain: {$ref: "#/components/schemas/Drain"}
        services: {type: array, items: {$ref: "#/components/schemas/ServiceKey"}, description: "The services of the table that have the server as a destination."}
        deleted: {$ref: "#/components/schemas/Destination", description: "Present if the entry only stands for the delete_delay of this destination. A drain with a deadline shortens that, and adding the destination cancels it."}
    DrainResult:
      type: object
      required: [changed, services]
      properties:
        changed: {type: boolean, description: "False when the server was already drained, with no later deadline."}
        services: {type: array, items: {$ref: "#/components/schemas/ServiceKey"}, description: "The services that have the server as a destination. A drain also lists those that keep it for their delete_delay."}
        pending: {type: string, description: "Why the active director may still send new connections. Missing when it sends none."}
        warnings: {type: array, items: {$ref: "#/components/schemas/Warning"}}
        servers: {type: array, items: {type: string}, description: "What was drained or undrained, as ADDRESS:PORT. Port 0 stands for all ports."}
        deadline: {type: string, format: date-time, description: "When the server's connections end. An earlier drain may have set it."}
        ended: {type: boolean, description: "The deadline has passed."}
        deleted: {type: boolean, description: "The services had the server only for their delete_delay, so no new drain was stored."}
    Connections:
      type: object
      required: [node, open, receiving]
      properties:
        node: {type: string, description: "The active director, whose kernel has these connections. With groups, a director that still sends new ones, if there is any."}
        open: {type: integer, minimum: 0, description: "Open connections. For UDP, flows that have not timed out."}
        receiving: {type: integer, minimum: 0, description: "Destinations that still get new connections."}
        persistent_clients: {type: integer, minimum: 0, description: "Clients that would return to the server. Missing if there are none, or unless the table lets them stay."}
    Why:
      type: object
      required: [node, client, services]
      properties:
        node: {type: string, description: "The active director."}
        client: {type: string}
        services: {type: array, maxItems: 10, items: {$ref: "#/components/schemas/WhyService"}}
        missing: {type: string, description: "Why connections of the client may be missing."}
        nodes: {type: array, items: {type: string}, description: "With groups: all directors that answered."}
        facts: {type: array, items: {type: string}, description: "If the query names no service, and the table has none: the VIPs and their open ports."}
    WhyService:
      type: object
      required: [service, facts, causes]
      properties:
        service: {$ref: "#/components/schemas/ServiceKey"}
        name: {type: string}
        facts: {type: array, items: {type: string}, description: "In the order in which a packet meets them."}
        causes: {type: array, items: {$ref: "#/components/schemas/Cause"}, description: "Why connections fail. Empty: nothing is wrong on the director, unless unexamined is set."}
        unexamined: {type: array, items: {type: string}, description: "What may keep the client out, but could not be examined."}
        nodes: {type: array, items: {type: string}, description: "With groups: the directors that may get the client's packets. The facts and causes are theirs."}
    Cause:
      type: object
      required: [code, message]
      properties:
        code: {type: string, description: "Such as no-answer, firewall or kube-proxy. Later versions may add codes.", example: no-answer}
        message: {type: string}
        remedy: {type: string}
    Events:
      type: object
      required: [events, silent]
      properties:
        events: {type: array, items: {$ref: "#/components/schemas/Event"}}
        silent: {type: array, items: {$ref: "#/components/schemas/SilentNode"}, description: "Members that did not answer. The list of events may have copies of their earlier ones."}
    SilentNode:
      type: object
      required: [node, reason]
      properties:
        node: {type: string}
        reason: {type: string}
    Event:
      type: object
      required: [id, time, node, kind, cause]
      properties:
        id: {type: string, description: "Unique in the cluster, also after a restart. The id ends with a number that increases with each event of a node."}
        time: {type: string, format: date-time, description: "By the node's clock, to the millisecond."}
        node: {type: string}
        kind: {type: string, description: "One word: started, stopping, active, standby, serving, reserve or withdrawn (of groups), leader or follower (of a witness), holding, quorum, alone, alone-ended, stretched, stretch-ended, fence-rebuilt, fence-lapsed, address-restored, foreign-announcement, servers-down, servers-up, services-down, services-up, outage, outage-ended, fault, fault-ended, vips-added, vips-removed, rolled-back, restored, repaired, level-raised, conntrack-enlarged, vote-moved, recovered, superseded; for operations: drained, undrained, preferred, transferred, member-removed, member-replaced, member-repaired, declared-dead, token-created, token-revoked, server-drained, server-undrained, confirmed, reconciled. Later versions may add kinds."}
        term: {type: integer, description: "Raft's term, for a change of role."}
        cause: {type: string, description: "As text."}
        by: {type: string, description: "The caller of an operation. The cause names it too."}
        reason: {type: string, description: "The reason that the caller gave."}
        from: {type: string, description: "The moment from which the first step is counted."}
        steps: {type: array, items: {$ref: "#/components/schemas/Step"}}
        total_ms: {type: integer, description: "The sum of the steps."}
        to: {type: string, description: "The intended successor, if the node stepped down for a planned move."}
        groups: {type: array, maxItems: 100, items: {type: string}, description: "For serving, reserve and withdrawn, and for outage and outage-ended, which also name the group default. Groups that change together for the same cause share one event."}
        one_owner: {type: boolean, description: "Each of groups has one owner. Absent for anycast groups."}
        former: {type: string, description: "For active and serving: the previous owner. Without since, it has handed over."}
        since: {type: string, format: date-time, description: "The last proof of service: when former was last heard (without former: when this node last served), when the previous run was last alive (started), when a lease that no majority has renewed was last granted (standby, withdrawn), or when the outage began (outage-ended)."}
    Step:
      type: object
      required: [name, ms]
      properties:
        name: {type: string}
        ms: {type: integer, description: "Time since the previous step."}
    Member:
      type: object
      required: [id, name, address, role, voter, leader, reachable]
      properties:
        id: {type: string}
        name: {type: string}
        address: {type: string}
        role: {type: string, enum: [director, witness]}
        voter: {type: boolean}
        leader: {type: boolean}
        reachable: {type: boolean}
        version: {type: string, description: "Of the node's agent, when it last answered. Missing when not known."}
        waiting: {type: string, description: "Why the node is not a member yet."}
        groups: {type: array, items: {type: string}, description: "The groups with one owner that it has, as far as the answering node knows."}
    Problem:
      type: object
      description: |
        RFC 9457. The types have these statuses: malformed 400, unauthenticated 401, forbidden 403, not-found 404, exists and id-reused 409,
        conflict 412, too-large 413, invalid and refused 422, internal 500, no-leader 503, timeout and unknown-outcome 504. After conflict,
        read the table again. After unknown-outcome, a write may be committed, so repeat it with the same Idempotency-Key.
      required: [type, title, status, detail]
      properties:
        type: {type: string, enum: [malformed, unauthenticated, forbidden, not-found, exists, id-reused, conflict, too-large, invalid, refused, internal, no-leader, unknown-outcome, timeout]}
        title: {type: string}
        status: {type: integer}
        detail: {type: string}
        errors: {type: array, items: {$ref: "#/components/schemas/FieldError"}, description: "One for each broken rule, or for each missing field or parameter."}
    FieldError:
      type: object
      required: [field, reason]
      properties:
        field: {type: string, description: "Such as services[2].destinations[0].weight. If one of several fields is required, it names them all, as in drained or preference."}
        reason: {type: string}
