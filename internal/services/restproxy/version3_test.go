package restproxy_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAdministration(t *testing.T) {
	p := start(t, nil, kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"), kafkatest.Property("super.users", "User:ANONYMOUS"))
	c := p.clusterPath()
	id := strings.TrimPrefix(c, "/v3/clusters/")
	p.expect("GET", c, v3, "", `200 \{"kind":"KafkaCluster","metadata":\{"self":"URL`+c+`","resource_name":"crn:///kafka=`+id+`"\},"cluster_id":"`+id+`","controller":\{"related":"URL`+c+`/brokers/1"\},.*`)
	p.exactly("GET", "/v3/clusters/other/topics", v3, "", `404 {"error_code":404,"message":"Cluster other cannot be found."}`)
	p.expect("GET", c+"/brokers", v3, "", `200 \{"kind":"KafkaBrokerList","metadata":\{"self":"URL.*/brokers","next":null\},"data":\[\{"kind":"KafkaBroker",.*"broker_id":1,"host":"127.0.0.1","port":\d+,"rack":null,.*`)

	topics := c + "/topics"
	p.expect("POST", topics, v3, `{"topic_name":"orders","partitions_count":2,"replication_factor":1,"configs":[{"name":"cleanup.policy","value":"compact"}]}`,
		`201 \{"kind":"KafkaTopic",.*"topic_name":"orders","is_internal":false,"replication_factor":1,"partitions_count":2,.*"authorized_operations":\[\]\}`)
	p.expect("POST", topics, v3, `{"topic_name":"orders"}`, `400 \{"error_code":40002,"message":"Topic 'orders' already exists."\}`)
	p.expect("POST", topics, v3, `{"topic_name":"dry","validate_only":true}`, `200 .*`)
	p.exactly("POST", topics, v3, `{"topic_name":"a b"}`, `422 {"error_code":42206,"message":"Payload error. Invalid topic name."}`)
	p.expect("POST", topics, v3, `foobar`, `400 .*`)
	p.expect("POST", topics, v3, `{}`, `400 .*`)
	orders := topics + "/orders"
	p.expect("GET", topics, v3, "", `200 \{"kind":"KafkaTopicList",.*"topic_name":"orders",.*`)
	p.expect("PATCH", orders, v3, `{"partitions_count":3}`, `200 .*"partitions_count":3,.*`)
	p.expect("GET", orders+"/partitions", v3, "", `200 \{"kind":"KafkaPartitionList",.*"partition_id":2,.*`)
	p.expect("GET", orders+"/partitions/0", v3, "", `200 \{"kind":"KafkaPartition",.*"leader":\{"related":"URL.*/replicas/1"\},.*`)
	p.exactly("GET", orders+"/partitions/9", v3, "", `404 {"error_code":404,"message":"HTTP 404 Not Found"}`)
	p.expect("GET", orders+"/partitions/0/replicas/1", v3, "", `200 \{"kind":"KafkaReplica",.*"is_leader":true,"is_in_sync":true,.*`)
	p.expect("GET", orders+"/partitions/0/offset", v3, "", `200 .*"earliest_offset":0,"latest_offset":0\}`)
	p.expect("GET", c+"/brokers/1/partition-replicas", v3, "", `200 \{"kind":"KafkaReplicaList",.*"topic_name":"orders",.*`)
	p.expect("GET", orders+"/partitions/-/reassignment", v3, "", `200 \{"kind":"KafkaReassignmentList",.*"data":\[\]\}`)

	// Settings.
	p.expect("GET", orders+"/configs/cleanup.policy", v3, "", `200 \{"kind":"KafkaTopicConfig",.*"name":"cleanup.policy","value":"compact","is_default":false,"is_read_only":false,"is_sensitive":false,"source":"DYNAMIC_TOPIC_CONFIG","synonyms":\[.*`)
	p.exactly("PUT", orders+"/configs/cleanup.policy", v3, `{"value":"delete"}`, "204")
	p.exactly("POST", orders+"/configs:alter", v3, `{"data":[{"name":"retention.ms","value":"77"},{"name":"cleanup.policy","operation":"DELETE"}]}`, "204")
	p.expect("GET", orders+"/configs", v3, "", `200 .*"name":"retention.ms","value":"77".*`)
	p.exactly("DELETE", orders+"/configs/retention.ms", v3, "", "204")
	p.expect("GET", orders+"/configs/retention.ms", v3, "", `200 .*"value":"604800000".*`)
	p.expect("PUT", orders+"/configs/nonsense", v3, `{"value":"1"}`, `404 \{"error_code":404,"message":"Config nonsense cannot be found for TOPIC orders in cluster .*`)
	p.expect("PUT", orders+"/configs/retention.ms", v3, `{"value":"soon"}`, `400 \{"error_code":40002,.*`)
	p.expect("GET", topics+"/-/configs", v3, "", `200 .*"topic_name":"orders".*`)
	p.expect("POST", topics+"/-/configs:alter", v3, `{"data":[{"topic_name":"orders","configs":[{"name":"retention.ms","value":"5"}]},{"topic_name":"none","configs":[{"name":"retention.ms","value":"5"}]}]}`,
		`207 \{"failures":\[\{"topic_name":"none","error_code":40403,.*`)
	p.expect("GET", c+"/brokers/1/configs", v3, "", `200 \{"kind":"KafkaBrokerConfigList",.*"broker_id":1,.*`)
	p.exactly("PUT", c+"/broker-configs/log.retention.ms", v3, `{"value":"99"}`, "204")
	p.expect("GET", c+"/broker-configs/log.retention.ms", v3, "", `200 \{"kind":"KafkaClusterConfig",.*"config_type":"BROKER","name":"log.retention.ms","value":"99".*`)

	// Access control lists.
	acl := `{"resource_type":"TOPIC","resource_name":"orders","pattern_type":"LITERAL","principal":"User:ada","host":"*","operation":"READ","permission":"ALLOW"}`
	p.exactly("POST", c+"/acls", v3, acl, "201")
	p.exactly("POST", c+"/acls:batch", v3, `{"data":[`+strings.Replace(acl, "READ", "WRITE", 1)+`]}`, "204")
	p.exactly("POST", c+"/acls", v3, strings.Replace(acl, "READ", "ANY", 1), `400 {"error_code":400,"message":"Bad Request: operation cannot be ANY"}`)
	p.expect("GET", c+"/acls?principal=User:ada", v3, "", `200 \{"kind":"KafkaAclList",.*"operation":"READ",.*"operation":"WRITE",.*`)
	p.expect("GET", c+"/acls?principal=User:ada", v3, "", `200 .*acls\?resource_type=TOPIC.*resource_name=.*pattern_type=.*principal=User%3Aada.*`)
	p.expect("DELETE", c+"/acls?principal=User:ada", v3, "", `400 .*resource_type cannot be unspecified or UNKNOWN.*`)
	p.expect("DELETE", c+"/acls?resource_type=topic&pattern_type=any&operation=read&permission=any", v3, "", `200 \{"data":\[\{"kind":"KafkaAcl",.*"operation":"READ","permission":"ALLOW"\}\]\}`)

	p.expect("GET", orders+"?include_authorized_operations=true", v3, "", `200 .*"authorized_operations":\["READ".*`)
	p.exactly("DELETE", orders, v3, "", "204")
	p.expect("GET", orders, v3, "", `404 \{"error_code":40403,.*`)
	p.expect("DELETE", orders, v3, "", `404 \{"error_code":40403,.*`)
}

func TestGroups(t *testing.T) {
	p := start(t, nil)
	p.cluster.CreateTopic("t", 1)
	c := p.clusterPath()
	groups := c + "/consumer-groups"
	p.exactly("GET", groups+"/none", v3, "", `404 {"error_code":404,"message":"HTTP 404 Not Found"}`)
	p.expect("POST", "/topics/t", text, `{"records":[{"value":1},{"value":2}]}`, "200 .*")
	p.expect("POST", "/consumers/g", v2, `{"name":"a","format":"json","auto.offset.reset":"earliest"}`, `200 .*`)
	p.exactly("POST", "/consumers/g/instances/a/subscription", v2, `{"topics":["t"]}`, "204")
	p.read("/consumers/g/instances/a", text)
	p.exactly("POST", "/consumers/g/instances/a/offsets", v2, `{"offsets":[{"topic":"t","partition":0,"offset":0}]}`, "200 []")

	p.exactly("GET", "/topics", v2, "", `200 ["t"]`) // without the topic of the groups' offsets
	p.expect("GET", groups, v3, "", `200 \{"kind":"KafkaConsumerGroupList",.*"consumer_group_id":"g","is_simple":false,"partition_assignor":"range","state":"STABLE","type":"CLASSIC",.*`)
	p.expect("GET", groups+"/g/consumers", v3, "", `200 \{"kind":"KafkaConsumerList",.*"consumer_group_id":"g","consumer_id":".+","instance_id":null,"client_id":.*`)
	p.expect("GET", groups+"/g/lags", v3, "", `200 \{"kind":"KafkaConsumerLagList",.*"current_offset":1,"log_end_offset":2,"lag":1\}\]\}`)
	p.expect("GET", groups+"/g/lags/t/partitions/0", v3, "", `200 \{"kind":"KafkaConsumerLag",.*`)
	got := p.expect("GET", groups+"/g/lag-summary", v3, "", `200 \{"kind":"KafkaConsumerGroupLagSummary",.*"max_lag":1,"total_lag":1,.*"max_lag_topic_name":"t","max_lag_partition_id":0,.*`)
	_, rest, _ := strings.Cut(got, `"max_lag_consumer_id":"`)
	member, _, _ := strings.Cut(rest, `"`)
	p.expect("GET", groups+"/g/consumers/"+member+"/assignments", v3, "", `200 \{"kind":"KafkaConsumerAssignmentList",.*"topic_name":"t","partition_id":0,.*`)
}

// A stream is answered while it is being sent.
func TestStreamOfRecords(t *testing.T) {
	p := start(t, func(c *restproxy.Config) { c.Limits.Body = 1000 })
	p.cluster.CreateTopic("t", 1)
	records := p.clusterPath() + "/topics/t/records"
	body, send := io.Pipe()
	request, err := http.NewRequest("POST", p.url+records, body)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", v3)
	go fmt.Fprint(send, `{"key":{"type":"STRING","data":"ada"},"value":{"type":"JSON","data":{"n": 9007199254740993}},"headers":[{"name":"h","value":"dg=="}],"timestamp":"2021-02-05T19:14:42Z"}`)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	next := func(write, want string) {
		t.Helper()
		if write != "" {
			fmt.Fprint(send, write)
		}
		if !lines.Scan() || !strings.Contains(lines.Text(), want) {
			t.Fatalf("%s: the answer is %s, want %s", write, lines.Text(), want)
		}
	}
	next("", `"topic_name":"t","partition_id":0,"offset":0,"timestamp":"2021-02-05T19:14:42Z","key":{"type":"STRING","size":3},"value":{"type":"JSON","size":22}}`)
	next(`{}`, `{"error_code":200,`)
	next(`{"value":{"type":"BINARY","data":"fooba"}}`, `{"error_code":400,"message":"Bad Request: data=\"fooba\" is not a valid base64 string."}`)
	next(`{"records":[]}`, `{"error_code":422,"message":"Error: 422 : Unrecognized field: records"}`)
	next(`{"partition_id":-1}`, `{"error_code":40402,"message":"Partition not found."}`)
	next(`{"partition_id":7}`, `{"error_code":40401,"message":"Partition 7 of topic t is not present in metadata."}`)
	next(`{"value":{"type":"STRING","data":"\ud800"}}`, `is not a string."}`)
	next(`{"value":{"data":1}}`, `{"error_code":422,"message":"Error: 42206 : Payload error. Schema Registry must be configured when using schemas."}`)
	next(`{"value":{"type":"STRING","data":"`+strings.Repeat("x", 900)+`"}}`, `"size":900}`)
	next(`{"value":{"type":"STRING","data":"`+strings.Repeat("x", 1000), `{"error_code":413,"message":"Produce request size is larger than allowed threshold"}`)
	if lines.Scan() {
		t.Errorf("after the end there is %s", lines.Text())
	}
	send.Close()

	consumer := p.cluster.Client(kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	r := consumer.PollRecords(t.Context(), 1).Records()[0]
	if got := fmt.Sprintf("%s=%s %v %d", r.Key, r.Value, r.Headers, r.Timestamp.Unix()); got != `ada={"n":9007199254740993} [{h [118]}] 1612552482` {
		t.Errorf("the record is %s", got)
	}
	p.exactly("POST", records, v3, "", `422 {"error_code":42206,"message":"Payload error. Request body is empty. Data is required."}`)
	p.expect("POST", records, v3, "foobar", `200 \{"error_code":400,"message":"Bad Request: Error processing message: .*`)
}

func TestBatchOfRecords(t *testing.T) {
	p := start(t, func(c *restproxy.Config) { c.Limits.Entries = 3 })
	p.cluster.CreateTopic("t", 1)
	batch := p.clusterPath() + "/topics/t/records:batch"
	p.expect("POST", batch, v3, `{"entries":[{"id":"1","value":{"type":"STRING","data":"a"}},{"id":"2","value":{"type":"BINARY","data":"???"}},{"id":"x-3"}]}`,
		`207 \{"failures":\[\{"id":"2","error_code":400,"message":"Bad Request: .*"\}\],"successes":\[\{"id":"1","cluster_id":.*"offset":0,.*\{"id":"x-3",.*"offset":1,.*`)
	p.exactly("POST", batch, v3, `{"entries":[]}`, `422 {"error_code":42208,"message":"Empty batch."}`)
	p.exactly("POST", batch, v3, `{"entries":[{"id":1}]}`, `422 {"error_code":42208,"message":"Batch entry identifier is not a valid string."}`)
	p.exactly("POST", batch, v3, `{"entries":[{"id":"1"},{"id":"1"}]}`, `422 {"error_code":42208,"message":"Batch entry IDs are not distinct."}`)
	p.exactly("POST", batch, v3, `{"entries":[{"id":"1"},{"id":"2"},{"id":"3"},{"id":"4"}]}`, `422 {"error_code":42208,"message":"Too many entries in batch."}`)
}

func TestHalfASurrogatePairIsKeptOrRefused(t *testing.T) {
	p := start(t, nil)
	p.cluster.CreateTopic("t", 1)
	records := p.clusterPath() + "/topics/t/records"
	p.expect("POST", records, v3, `{"headers":[{"name":"M\udcfcller"}]}`, `200 \{"error_code":400,.*other half.*`)
	p.expect("POST", records+":batch", v3, `{"entries":[{"id":"1","headers":[{"name":"\ud83d"}]}]}`, `400 .*other half.*`)
	p.expect("POST", records, v3, `{"value":{"type":"STRING","data":"\\ufffd\udcfc"}}`, `200 \{"error_code":400,.*`)
	p.expect("POST", records, v3, `{"headers":[{"name":"\ud83d\ude00"}],"value":{"type":"JSON","data":"\udcfc"}}`,
		`200 \{"error_code":200,.*"offset":0,.*"size":8.*`)
}

func TestLimits(t *testing.T) {
	p := start(t, func(c *restproxy.Config) { c.Limits.Body, c.Limits.Records, c.Limits.Memory = 1000, 2, 2000 })
	p.cluster.CreateTopic("t", 1)
	p.expect("POST", "/topics/t", bin, `{"records":[{"value":"`+strings.Repeat("x", 1000)+`"}]}`, `413 \{"error_code":413,"message":"The request has more than the 1000 bytes that are allowed."\}`)
	p.expect("POST", "/topics/t", bin, `{"records":[{},{},{}]}`, `422 .*records has 3 entries; at most 2 are allowed.*`)
	request, _ := http.NewRequest("POST", p.url+"/topics/t", strings.NewReader(`{"records":[{}]}`))
	request.Header.Set("Sec-Fetch-Site", "cross-site")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode != 403 {
		t.Errorf("the page of another site gets %s", response.Status)
	}
}
