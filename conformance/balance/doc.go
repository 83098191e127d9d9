// Package balance has clusters of real processes balance themselves: brokers come and go under load, controllers are killed, a disk fills up.
//
// Every node has a small file system of its own in memory, so the tests need the right to mount one. They are small by default, and judge no
// speed. Variables make them large:
//
//	BALANCE_MB        megabytes that are written before anything moves; each has three replicas
//	BALANCE_RATE      balance.bytes.per.second
//	BALANCE_DIR       the nodes keep their data below this directory, on its disk. It must be less than 75 % full
//	BALANCE_SPARSE=1  the zeros of what was written take no room there (fallocate --dig-holes); what moves does
//	BALANCE_KILLS     how often TestThreeToFiveToThree kills the active controller
//	BALANCE_PARTITIONS  of TestNoHeartbeatWaitsForADecision
//	BALANCE_QUIET=1   the machine is idle: latencies and the least rate are judged, and the default intervals hold
//	BALANCE_BINARY    the binary to test, if it is built already
//
// On a quiet machine:
//
//	BALANCE_QUIET=1 BALANCE_KILLS=5 BALANCE_MB=520 BALANCE_RATE=8000000 go test ./balance -v -run ThreeToFive
//	BALANCE_QUIET=1 BALANCE_MB=30000 BALANCE_RATE=67108864 BALANCE_DIR=/var/tmp BALANCE_SPARSE=1 go test ./balance -v -timeout 1h -run Fourth
//	BALANCE_QUIET=1 BALANCE_PARTITIONS=50000 go test ./balance -v -run 'Heartbeat|Disk'
package balance
