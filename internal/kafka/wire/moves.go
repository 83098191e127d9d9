package wire

// The states of a ListPartitionReassignmentsResponseMoves.
const (
	MoveUnderway int8 = iota // the balancer has begun it
	MoveByHand               // a client has begun it
	MovePlanned              // it waits for its turn
	MoveBlocked              // it should begin and cannot
)
