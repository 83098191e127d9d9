package protobuf

import (
	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// maxCopiedNames bounds the names that RuntimeFiles copies, since the weight of a schema in a cache counts them only once.
const maxCopiedNames = 1 << 20

// RuntimeFiles is Files with the descriptors of Protobuf's runtime. These index their fields, whereas the compiler's search a list or
// resolve features at each call. It returns nil for a schema that the runtime refuses, as it does most of those that only Java's library
// accepts (see compiler).
func (s *Schema) RuntimeFiles() *protoregistry.Files {
	files := new(protoregistry.Files)
	if s.expansion > maxCopiedNames || addRuntimeFile(files, s.file) != nil {
		return nil
	}
	return files
}

func addRuntimeFile(files *protoregistry.Files, file protoreflect.FileDescriptor) (err error) {
	defer FailOnPanic(&err)
	if _, err := files.FindFileByPath(file.Path()); err == nil {
		return nil
	}
	for i := range file.Imports().Len() {
		if err := addRuntimeFile(files, file.Imports().Get(i).FileDescriptor); err != nil {
			return err
		}
	}
	if linked, ok := file.(linker.Result); ok { // the standard imports are the runtime's own
		if file, err = protodesc.NewFile(linked.FileDescriptorProto(), files); err != nil {
			return err
		}
	}
	return files.RegisterFile(file)
}
