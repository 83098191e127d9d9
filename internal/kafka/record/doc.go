// Package record owns a record batch as bytes: a view of its header, building, checksums, compression, the
// validation of what a producer sends, control batches, and the old formats as far as they must stay readable.
//
// A batch passes through a node without being taken apart. Batch is a view of its bytes, which the log patches in place. Where the
// records must be read they are streamed: Validate and Batch.Records keep only a window of the decompressed bytes, and make no garbage
// per record. A Decompressor keeps that window and the state of the codecs between batches; a Pool lends Decompressors.
package record
