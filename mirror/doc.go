// Package mirror copies topics between Kafka clusters, with the properties files, internal topics and formats of MirrorMaker 2.
//
// [Parse] turns the properties into a [Layout]. Each enabled direction between two clusters is a [Flow], which copies records, topic
// settings, ACLs and the offsets of consumer groups, as the properties select.
//
// [Runner.Run] runs the flows until its context ends. [Runner.Status], [Runner.Verify] and [Runner.Promote] report the lag, compare the
// records, and fail over to another region. They read the clusters, so another process can call them.
//
// By default a flow runs as MirrorMaker 2's three connectors, and [Classes] returns those for a Connect worker of your own. In provenance
// mode, a topic has one name in all regions, and each region gets each record once. A [Reader] consumes such a topic across failovers.
//
// [Maker] replaces MirrorMaker 1. The package mirror/handler filters or changes records on their way.
//
// The manual begins at docs/move/mirroring.md in the repository.
package mirror
