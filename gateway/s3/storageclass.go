package s3

import (
	"maps"
	"slices"
)

const headerStorageClass = "x-amz-storage-class"

// standardClass is the default storage class. Response headers omit it, but XML bodies include it.
const standardClass = "STANDARD"

// storageClasses maps each known storage class to whether it is supported. All objects are
// immediately readable, so the classes that require a restore are refused. The classes of other AWS
// services and of directory buckets are not listed, because they are invalid in an ordinary AWS
// bucket, too.
var storageClasses = map[string]bool{
	standardClass: true, "REDUCED_REDUNDANCY": true, "STANDARD_IA": true, "ONEZONE_IA": true,
	"INTELLIGENT_TIERING": true, "GLACIER_IR": true,
	"GLACIER": false, "DEEP_ARCHIVE": false,
}

// StorageClasses returns the supported storage classes in sorted order.
func StorageClasses() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(storageClasses)), func(class string) bool { return !storageClasses[class] })
}

// checkStorageClass returns 501 NotImplemented for an archive storage class, and 400
// InvalidStorageClass for an unknown one.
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

// parseStorageClass validates the storage class of a new object. It returns "" for STANDARD.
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
