// Package balance decides which replicas and leaders of a cluster move, and says why the others wait.
//
// It is pure: a [Cluster] and the time go in, moves come out. The controller asks a [Decider] again and again for the next few moves.
// The command line asks [Plan] for all of them at once, for any Kafka.
//
// # The measure
//
// A broker has three resources: replicas, bytes on disk, and bytes written a second. Its fair share f of each follows the size of its
// disks, as far as racks allow (fair.go), and u is what it has divided by that share. Moving a replica that is the part q of a resource
// lowers Σ f·u² by
//
//	q·(2(u_from − u_to) − q(1/f_from + 1/f_to))
//
// and the sum of that over the resources is the gain of the move. Moves that only even things out need a positive gain, and a move counts
// from the moment it is decided. So a series of moves ends, and never goes in circles.
//
// # The order
//
//  1. must.go: directories that are nearly full, internal topics with too few replicas, brokers that drain.
//  2. spread.go: new brokers get their share. In mode [Even] racks are repaired, and all brokers are evened out.
//  3. topics.go: when the new brokers have their replicas, the leaders of each topic are evened out by their number.
//  4. leaders.go: leaders move away from brokers that serve much more than the others.
//
// decider.go turns the planned moves into those that begin now (slots.go), and remembers what must outlast one decision. All of that
// memory may be lost with the controller: the next one is then more cautious, or at worst tries a cancelled move again.
package balance
