package catalog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/connect/confine"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/storage"
)

// warehouse has tables without a catalog service, in the layout of Iceberg's HadoopCatalog:
//
//	WAREHOUSE/db/orders/metadata/v41.metadata.json
//	WAREHOUSE/db/orders/metadata/v42.metadata.json    the highest number is the current version
//	WAREHOUSE/db/orders/metadata/version-hint.text    "42", for readers that do not list
//
// A commit creates the file of the next version, on the condition that it does not exist.
type warehouse struct {
	location string
	store    storage.Store
	close    func()
	readOnly bool
}

const (
	hintName      = "version-hint.text"
	versionSuffix = ".metadata.json"
)

var errOvertaken = storage.MarkTemporary(errors.New("another writer has committed at the same time"))

func openWarehouse(properties map[string]string, allowed confine.Directories) (Catalog, error) {
	location := properties["warehouse"]
	if location == "" {
		return nil, errors.New("the catalog needs the property uri, or without a REST catalog the property warehouse")
	}
	files := storage.New(allowed, storage.Access{"": properties}, nil)
	if err := files.Check(location); err != nil {
		return nil, fmt.Errorf("the catalog property warehouse: %w", err)
	}
	return &warehouse{location: location, store: files, close: files.Close}, nil
}

func (w *warehouse) Close() { w.close() }

// tableDirectory is the directory of one table.
type tableDirectory struct {
	location string
	store    storage.Store
}

func (w *warehouse) directory(name string) (tableDirectory, error) {
	levels, err := splitName(name)
	return tableDirectory{storage.Join(w.location, levels...), w.store}, err
}

func (w *warehouse) Load(ctx context.Context, name string) (Version, error) {
	d, err := w.directory(name)
	if err != nil {
		return Version{}, err
	}
	numbers, err := d.versions(ctx)
	if err != nil {
		return Version{}, err
	}
	if len(numbers) == 0 {
		return Version{}, fmt.Errorf("%s: %w", d.location, ErrNotFound)
	}
	newest := slices.Max(numbers)
	content, err := w.store.Read(ctx, d.file(newest))
	if errors.Is(err, storage.ErrNotFound) {
		return Version{}, errOvertaken
	} else if err != nil {
		return Version{}, err
	}
	m, err := metadata.Parse(content)
	if err != nil {
		return Version{}, fmt.Errorf("%s: %w", d.file(newest), err)
	}
	if !w.readOnly {
		// A copy names the files of its original, and its maintenance would delete them.
		if !storage.Same(m.Location, d.location) {
			return Version{}, fmt.Errorf("the table in %s was moved or copied from %s, where its metadata still expects its files; use it there, "+
				"or rewrite its paths, as Spark's rewrite_table_path does", d.location, m.Location)
		}
		err = d.repairHint(ctx, newest)
	}
	return Version{m, d.file(newest), w.store}, err
}

func (w *warehouse) Create(ctx context.Context, name string, definition metadata.Definition) (Version, error) {
	d, err := w.directory(name)
	if err != nil {
		return Version{}, err
	}
	if numbers, err := d.versions(ctx); err != nil {
		return Version{}, err
	} else if len(numbers) > 0 {
		return Version{}, ErrExists
	}
	// A second table in the directory would look to the first one's maintenance like orphaned files.
	if names, err := w.store.List(ctx, d.metadata(), "0"); err != nil {
		return Version{}, err
	} else if slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, versionSuffix) }) {
		return Version{}, fmt.Errorf("%s has a table that belongs to a catalog; write through that catalog, or choose another name", d.location)
	}
	m, err := metadata.New(d.location, definition, time.Now())
	if err != nil {
		return Version{}, err
	}
	created, err := d.add(ctx, 1, m)
	if errors.Is(err, errOvertaken) {
		err = ErrExists
	}
	return created, err
}

func (w *warehouse) Commit(ctx context.Context, name string, base Version, c metadata.Change) (Version, error) {
	d, err := w.directory(name)
	if err != nil {
		return Version{}, err
	}
	number, _ := versionNumber(base.Location[strings.LastIndexByte(base.Location, '/')+1:])
	m, err := base.Metadata.Apply(c, base.Location, time.Now())
	if err != nil {
		return Version{}, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return d.add(ctx, number+1, m)
}

func (d tableDirectory) metadata() string { return storage.Join(d.location, "metadata") }

func (d tableDirectory) file(number int) string {
	return storage.Join(d.metadata(), "v"+strconv.Itoa(number)+versionSuffix)
}

func versionNumber(name string) (number int, is bool) {
	digits := strings.TrimSuffix(strings.TrimPrefix(name, "v"), versionSuffix)
	number, _ = strconv.Atoi(digits)
	return number, number > 0 && name == "v"+strconv.Itoa(number)+versionSuffix
}

// versions lists the numbers of the metadata files. The hint cannot replace this, because it may name a file that [tableDirectory.add]
// has created in vain.
func (d tableDirectory) versions(ctx context.Context) (numbers []int, err error) {
	names, err := d.store.List(ctx, d.metadata(), "v")
	for _, name := range names {
		if number, is := versionNumber(name); is {
			numbers = append(numbers, number)
		} else if strings.HasSuffix(name, ".gz"+versionSuffix) || strings.HasSuffix(name, versionSuffix+".gz") {
			return nil, fmt.Errorf("%s has compressed metadata, whose file names would let two writers commit the same version; use a REST catalog",
				d.location)
		}
	}
	return numbers, err
}

// add stores a version.
func (d tableDirectory) add(ctx context.Context, number int, m *metadata.Table) (Version, error) {
	content, err := m.Marshal()
	if err != nil {
		return Version{}, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	err = d.store.WriteNew(ctx, d.file(number), content)
	if errors.Is(err, storage.ErrExists) { // perhaps by an earlier try of the same request
		var existing []byte
		if existing, err = d.store.Read(ctx, d.file(number)); errors.Is(err, storage.ErrNotFound) {
			err = errOvertaken
		} else if err == nil && !bytes.Equal(existing, content) {
			err = fmt.Errorf("%w: %w", ErrRefused, errOvertaken)
		}
	}
	if err != nil {
		return Version{}, err
	}
	// That the file could be created is not enough: 1. this writer pauses, 2. others commit many versions and delete the old ones, 3. it
	// creates one of those again, which nobody reads. If a later version exists, only loading the table tells the outcome.
	numbers, err := d.versions(ctx)
	if err != nil {
		return Version{}, err
	}
	if len(numbers) == 0 || slices.Max(numbers) != number {
		return Version{}, errOvertaken
	}
	if err := d.writeHint(ctx, number); err != nil {
		return Version{}, err
	}
	if m.Enabled(metadata.DeleteVersionsKey, false) {
		for _, old := range numbers {
			if int64(number-old) > m.PreviousVersions() && d.store.Delete(ctx, d.file(old)) != nil {
				break // the next commit tries again
			}
		}
	}
	return Version{m, d.file(number), d.store}, nil
}

// repairHint completes the commit of a writer that crashed before it wrote the hint. PyIceberg and DuckDB would not see its rows.
func (d tableDirectory) repairHint(ctx context.Context, newest int) error {
	hint, err := d.store.Read(ctx, storage.Join(d.metadata(), hintName))
	if err != nil && !errors.Is(err, storage.ErrNotFound) {
		return err
	}
	if hinted, _ := strconv.Atoi(strings.TrimSpace(string(hint))); hinted == newest {
		return nil
	}
	return d.writeHint(ctx, newest)
}

// writeHint repeats itself until the number is the highest, because it may have overwritten the hint of a later version.
func (d tableDirectory) writeHint(ctx context.Context, number int) error {
	for {
		if err := d.store.Write(ctx, storage.Join(d.metadata(), hintName), []byte(strconv.Itoa(number))); err != nil {
			return err
		}
		numbers, err := d.versions(ctx)
		if err != nil || len(numbers) == 0 || slices.Max(numbers) == number {
			return err
		}
		number = slices.Max(numbers)
	}
}
