// Package faults is a disk that fails or hangs under a real process: system calls on files below a directory fail with
// EIO, or do not return until they are let go.
//
// A process is started behind a seccomp filter whose user notifications (seccomp(2), WAIT_KILLABLE since Linux 5.19) come
// to the test. So it is the kernel that answers the process, and the process is the one that users run: nothing in it knows
// of this. Unlike a device that is made to fail or a file system that is frozen it needs no rights at all, works on any file
// system, and tells a sync from a write.
//
// TestRandomFaults has such disks, and a network of its own, under a cluster of three processes. TestNoConsumerIsSentBack and
// TestNoLateRequestHarmsANewTopic take each node away once; ABSENCE_ROUNDS=50 repeats that.
//
// TestClientsDoNotNoticeTheControllers starts consumers of four libraries while the controllers change and are away. ELECTIONS=30
// and NO_QUORUM_SECONDS=20 give it its full size, as LONG does.
//
// With LONG=1, TestGrayFailures runs the table of gray_test.go: what librdkafka, Java and franz-go see at their default settings when
// a node half works. TestGrayFailuresDuringAnUpgrade needs MILLRACE_PREVIOUS.
//
// With both variables, TestAgainstTheLastRelease runs each row of last_release_test.go on that binary and on this tree, and compares
// their outages, replication traffic and lost records. -run selects a row, as in TestAgainstTheLastRelease/restart, and a third part
// selects one side: TestAgainstTheLastRelease/restart/this_tree checks only the bounds.
//
// On the same ground stand measurements that run where they are asked for:
//
//	FAILOVER_ROUNDS=5        TestFailover, TestFailoverOfApacheKafka: from a fault to the next acknowledged write
//	OUTAGE_SECONDS=70        TestOutagesBesideApacheKafka: the gray failures, with default and recommended client settings
//	FENCING_SECONDS=600      TestNoFalseFencing: three nodes under full load
//	REASSIGNMENT_SECONDS=60  TestReassignmentUnderLoad: 100 partitions, after so many seconds of writing
package faults
