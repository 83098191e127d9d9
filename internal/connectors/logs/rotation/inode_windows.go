package rotation

import (
	"io/fs"
	"os"
	"syscall"
)

// InodeOf returns the inode of the file that has this path and this info.
func InodeOf(path string, _ fs.FileInfo) (Inode, error) {
	f, err := os.Open(path)
	if err != nil {
		return Inode{}, err
	}
	defer f.Close()
	var info syscall.ByHandleFileInformation
	err = syscall.GetFileInformationByHandle(syscall.Handle(f.Fd()), &info)
	return Inode{uint64(info.VolumeSerialNumber), uint64(info.FileIndexHigh)<<32 | uint64(info.FileIndexLow)}, err
}
