package s3

import (
	"maps"
	"slices"
)

const headerStorageClass = "x-amz-storage-class"

// standardClass is the class of objects that have none. Headers leave it out, XML has it.
const standardClass = "STANDARD"

// storageClasses says which classes objects can have. All objects can be read at once, so classes
// that are only read after a restore are refused. Classes of other services and of directory
// buckets are as wrong in a bucket here as in one of AWS.
var storageClasses = map[string]bool{
	standardClass: true, "REDUCED_REDUNDANCY": true, "STANDARD_IA": true, "ONEZONE_IA": true,
	"INTELLIGENT_TIERING": true, "GLACIER_IR": true,
	"GLACIER": false, "DEEP_ARCHIVE": false,
}

// StorageClasses are the classes that objects can have, sorted.
func StorageClasses() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(storageClasses)), func(class string) bool { return !storageClasses[class] })
}

// checkStorageClass is 501 NotImplemented for archives, and 400 InvalidStorageClass for what is no
// class of an object.
func checkStorageClass(name, value string) error {
	kept, known := storageClasses[value]
	switch {
	case kept:
		return nil
	case known:
		return Errorf(CodeNotImplemented, "The storage class %s is not implemented: there is no archive.", value).With("Header", name)
	}
	return NewError(CodeInvalidStorageClass, "").With("StorageClassRequested", value)
}

// parseStorageClass reads the class of an object to be; "": STANDARD.
func parseStorageClass(value string) (string, error) {
	if value == "" || value == standardClass {
		return "", nil
	}
	return value, checkStorageClass(headerStorageClass, value)
}

func appendStorageClass(dst []byte, class string) []byte {
	if class == "" {
		return append(dst, "<StorageClass>"+standardClass+"</StorageClass>"...)
	}
	return AppendElement(dst, "StorageClass", class)
}
