// Package comeback tests each way in which a lost cluster or topic can come back, against each way of keeping a second copy, before and
// after a failover. The healthy region must keep its records, offsets and ACLs, the status must be true, and the runbook must lead back
// to two copies. The regions are single nodes.
package comeback
