package backup

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"strconv"

	"posthouse/mesh"
)

// ReadStored reads part of a backup file as it is stored, without decrypting it. x is the backup's
// summary. ReadStored returns the number of bytes read into p, which is less than len(p) only at the
// end of the file, and the size of the whole file.
func ReadStored(ctx context.Context, nodeID mesh.NodeID, x Summary, file string, offset int64, p []byte, dial Dial) (
	n int, fileSize int64, err error,
) {
	request := fmt.Sprintf("read %s %s %d %d %d", nodeID, file, x.versionOf(file), offset, len(p))
	err = ask(ctx, dial, request, func(r *bufio.Reader, _ net.Conn) error {
		if err := binary.Read(r, binary.BigEndian, &fileSize); err != nil {
			return cut(err)
		}
		if fileSize < 0 {
			return errors.New("invalid file size")
		}
		n, err = io.ReadFull(r, p[:min(int64(len(p)), max(0, fileSize-offset))])
		return cut(err)
	})
	if err != nil {
		return n, 0, fmt.Errorf("read %s: %w", file, err)
	}
	return n, fileSize, nil
}

// parseRange parses the arguments of read: the file's name, its version, an offset and a length.
func parseRange(args []string) (version int, offset, length int64, err error) {
	if len(args) != 4 {
		return 0, 0, 0, errors.New("invalid read request")
	}
	var numbers [3]int64
	for i, arg := range args[1:] {
		if numbers[i], err = strconv.ParseInt(arg, 10, 64); err != nil || numbers[i] < 0 {
			return 0, 0, 0, errors.New("invalid read request")
		}
	}
	return int(numbers[0]), numbers[1], numbers[2], nil
}

// serveRange handles read.
func (s *Store) serveRange(of mesh.NodeID, args []string, to io.Writer) error {
	version, offset, length, err := parseRange(args)
	if err != nil {
		return err
	}
	f, err := s.openStored(of, args[0], version)
	if errors.Is(err, fs.ErrNotExist) {
		return binary.Write(to, binary.BigEndian, int64(0))
	}
	if err != nil {
		return err
	}
	return withContent(f, func(content *io.SectionReader) error {
		if err := binary.Write(to, binary.BigEndian, content.Size()); err != nil {
			return err
		}
		_, err := io.Copy(to, io.NewSectionReader(content, offset, min(length, max(0, content.Size()-offset))))
		return err
	})
}
