// Package metadata turns the records of the KRaft metadata log into immutable images of the cluster's state.
//
// An Image is the state after some record. It never changes, so a reader may keep one for as long as it likes. A Delta builds the
// next image: it replays records over a base image, and tracks what they touched. No other package defines the effect of a metadata
// record. A Loader turns the committed log into a sequence of images, and passes them to its publishers.
//
// An image consists of persistent (copy-on-write) B-trees, so a change of k topics, brokers or configs costs O(k log n), however
// large the cluster is. A changed topic is copied with its list of partitions, and the unchanged partitions are shared. So comparing
// pointers shows whether something has changed between two images.
package metadata
