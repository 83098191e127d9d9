package lifetest_test

import (
	"encoding/binary"
	"io"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// jdbcSink keys its rows by topic, partition and offset, so a topic that is created again must not overwrite them.
func jdbcSink(keyMode string) func(*scene) flow {
	return func(s *scene) flow {
		db := newMySQLMock(s)
		s.connector(settings{"topics": topic, "connection.url": db.url, "insert.mode": "upsert", keyMode: "kafka", "transforms": "wrap",
			"transforms.wrap.type": "org.apache.kafka.connect.transforms.HoistField$Value", "transforms.wrap.field": "message"}, nil)
		return flow{received: func() []string {
			db.mu.Lock()
			defer db.mu.Unlock()
			return slices.Collect(maps.Values(db.written))
		}}
	}
}

func jdbcSource(s *scene) flow {
	db := newMySQLMock(s)
	s.connector(settings{"connection.url": db.url, "mode": "incrementing", "incrementing.column.name": "id", "poll.interval.ms": "100",
		"transaction.wait.max.ms": "0", "transforms": "plain", "transforms.plain.field": "message",
		"transforms.plain.type": "org.apache.kafka.connect.transforms.ExtractField$Value"}, nil)
	return flow{send: func(values []string) []string {
		db.mu.Lock()
		defer db.mu.Unlock()
		db.toRead = append(db.toRead, values...)
		return nil
	}}
}

// mysqlMock answers the statements of the two rows above, for one table. conformance/connect runs the connectors with real servers.
type mysqlMock struct {
	url     string
	mu      sync.Mutex
	written map[string]string // by key
	toRead  []string          // the first has the id 1
}

func newMySQLMock(s *scene) *mysqlMock {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	s.Cleanup(func() { l.Close() })
	db := &mysqlMock{url: "jdbc:mysql://" + l.Addr().String() + "/shop", written: map[string]string{}}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go db.serve(conn)
		}
	}()
	return db
}

const (
	// The greeting has protocol 10, the version, the connection, salt, capabilities, 16 bytes that may be zero, more salt, and the login.
	mysqlGreeting = "\x0a9\x00\x01\x00\x00\x00saltsalt\x00\x01\x82" +
		"\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00" + "saltsaltsalt\x00mysql_native_password\x00"
	mysqlOK  = "\x00\x00\x00\x02\x00\x00\x00"
	mysqlEOF = "\xfe\x00\x00\x02\x00"

	comQuery, comPrepare, comExecute = 0x03, 0x16, 0x17
)

// serve exchanges packets: a length of 3 bytes, a sequence number, and the payload.
func (db *mysqlMock) serve(conn net.Conn) {
	defer conn.Close()
	head, answers, prepared := []byte{0, 0, 0, 255}, []string{mysqlGreeting}, ""
	for {
		var out []byte
		for _, payload := range answers {
			head[3]++
			out = append(binary.LittleEndian.AppendUint32(out, uint32(len(payload))|uint32(head[3])<<24), payload...)
		}
		conn.Write(out)
		if _, err := io.ReadFull(conn, head); err != nil {
			return
		}
		request := make([]byte, binary.LittleEndian.Uint32(head)&0xffffff)
		if _, err := io.ReadFull(conn, request); err != nil {
			return
		}
		switch answers = nil; {
		case head[3] == 1: // the login
			answers = []string{mysqlOK}
		case request[0] == comQuery:
			answers = db.query(string(request[1:]))
		case request[0] == comPrepare:
			answers, prepared = []string{string(make([]byte, 12))}, string(request[1:])
		case request[0] == comExecute:
			answers = db.newRows(prepared)
		}
	}
}

var (
	insertedRow = regexp.MustCompile(`\(('[^']*', '\d+', '\d+'), '([^']*)'\)`)
	afterID     = regexp.MustCompile(`> '(\d+)'`)

	// mysqlCatalog has the rows for the statements that contain a text.
	mysqlCatalog = map[string][]string{
		"@@max_allowed_packet": {"0,1000000,0,0,0"},
		"CREATE_TIME":          {"created 1"},
		".collations":          {"utf8mb4_bin"},
		".tables":              {"shop," + topic + ",TABLE"},
		"SHOW INDEX":           {",,PRIMARY,,__connect_topic", ",,PRIMARY,,__connect_partition", ",,PRIMARY,,__connect_offset"},
		"SHOW FULL COLUMNS": {"id,char,,NO,,,,,", "message,char,,NO,,,,,",
			"__connect_topic,char,,NO,,,,,", "__connect_partition,char,,NO,,,,,", "__connect_offset,char,,NO,,,,,"},
	}
)

func (db *mysqlMock) query(sql string) []string {
	for text, rows := range mysqlCatalog {
		if strings.Contains(sql, text) {
			packets := mysqlColumns(strings.Split(rows[0], ",")...)
			for _, row := range rows {
				packets = append(packets, mysqlTexts(strings.Split(row, ",")...))
			}
			return append(packets, mysqlEOF)
		}
	}
	db.mu.Lock()
	defer db.mu.Unlock()
	for _, row := range insertedRow.FindAllStringSubmatch(sql, -1) {
		db.written[row[1]] = row[2]
	}
	return []string{mysqlOK}
}

func (db *mysqlMock) newRows(sql string) []string {
	db.mu.Lock()
	defer db.mu.Unlock()
	packets, id := mysqlColumns("id", "message"), 0
	if m := afterID.FindStringSubmatch(sql); m != nil {
		id, _ = strconv.Atoi(m[1])
	}
	for ; id < len(db.toRead) && !strings.HasSuffix(sql, "LIMIT 0") && !strings.Contains(sql, "witness"); id++ {
		packets = append(packets, "\x00\x00"+mysqlTexts(strconv.Itoa(id+1), db.toRead[id]))
	}
	return append(packets, mysqlEOF)
}

// mysqlColumns begins a result whose columns are all VARCHAR.
func mysqlColumns(names ...string) []string {
	packets := []string{string(rune(len(names)))}
	for _, name := range names {
		packets = append(packets, mysqlTexts("def", "", "", "", name, "")+"\x0c\x2d\x00\xff\x00\x00\x00\xfd\x00\x00\x00\x00\x00")
	}
	return append(packets, mysqlEOF)
}

func mysqlTexts(texts ...string) string {
	var out []byte
	for _, text := range texts {
		out = append(binary.LittleEndian.AppendUint32(out, uint32(len(text))<<8|0xfd), text...) // 0xfd: a length of 3 bytes follows
	}
	return string(out)
}
