// Chooses RocksDB's CRC32C on x86-64 at run time, which RocksDB itself does at compile time. The fastest implementation needs PCLMULQDQ,
// which is part of no x86-64 level. rocksdb.sh compiles this file three times: once for each implementation, and once for the choice.

#if defined(CRC32C_SSE42)

#define NO_THREEWAY_CRC32C
#define Extend ExtendSse42
#include "util/crc32c.cc"

#elif defined(CRC32C_PCLMUL)

#define crc32c crc32c_pclmul
#include "util/crc32c.cc"

#else

#include <cpuid.h>

#include "util/crc32c.h"

namespace rocksdb::crc32c_pclmul {
uint32_t Extend(uint32_t crc, const char* data, size_t size);
}

namespace rocksdb::crc32c {

uint32_t ExtendSse42(uint32_t crc, const char* data, size_t size);

static bool HasPclmul() {
  unsigned eax, ebx, ecx, edx;
  return __get_cpuid(1, &eax, &ebx, &ecx, &edx) && (ecx & bit_PCLMUL);
}

static const bool kHasPclmul = HasPclmul();

uint32_t Extend(uint32_t crc, const char* data, size_t size) {
  return kHasPclmul ? crc32c_pclmul::Extend(crc, data, size) : ExtendSse42(crc, data, size);
}

}  // namespace rocksdb::crc32c

#endif
