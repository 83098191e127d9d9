package columns

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

const (
	// typingKey is in the footer of each file whose layout is ByLogicalType.
	typingKey = "millrace.logical.types"
	// maxFooterBytes is far more than the footer of a file with 10,000 columns needs.
	maxFooterBytes = 64 << 20
)

// ErrNotParquet is the class of the error for a file without a valid footer.
var ErrNotParquet = errors.New("not a Parquet file")

// readFooter reads the footer of a file with this size.
func readFooter(r io.ReaderAt, size int64) (footer format.FileMetaData, _ error) {
	tail := make([]byte, 4+len(magic))
	if size < int64(len(magic)+len(tail)) {
		return footer, ErrNotParquet
	}
	end := size - int64(len(tail))
	if n, err := r.ReadAt(tail, end); n < len(tail) {
		return footer, err
	}
	length := int64(binary.LittleEndian.Uint32(tail))
	if string(tail[4:]) != magic || length > min(end, maxFooterBytes) {
		return footer, ErrNotParquet
	}
	encoded := make([]byte, length)
	if n, err := r.ReadAt(encoded, end-length); n < len(encoded) {
		return footer, err
	}
	if err := thrift.Unmarshal(new(thrift.CompactProtocol), encoded, &footer); err != nil {
		return footer, fmt.Errorf("%w: %w", ErrNotParquet, err)
	}
	return footer, nil
}

// TypingOf returns the typing with which a data set that has this file continues. It is ByName for the files of other programs.
func TypingOf(r io.ReaderAt, size int64) (Typing, error) {
	footer, err := readFooter(r, size)
	if slices.ContainsFunc(footer.KeyValueMetadata, func(kv format.KeyValue) bool { return kv.Key == typingKey }) {
		return ByLogicalType, err
	}
	return ByName, err
}
