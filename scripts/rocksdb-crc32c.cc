// Chooses RocksDB's CRC32C on x86-64 at run time, which RocksDB itself does at compile time. The fastest implementation needs PCLMULQDQ,
// which is part of no x86-64 level. rocksdb.sh compiles this file three times: once for each implementation, and once for the choice.
// The last one has only the baseline's instructions, so it also refuses a CPU that lacks SSE4.2.

#if defined(CRC32C_SSE42)

#define NO_THREEWAY_CRC32C
#define Extend ExtendSse42
#include "util/crc32c.cc"

#elif defined(CRC32C_PCLMUL)

#define crc32c crc32c_pclmul
#include "util/crc32c.cc"

#else

#include <cpuid.h>
#include <unistd.h>

#include <string_view>

#include "util/crc32c.h"

namespace rocksdb::crc32c_pclmul {
uint32_t Extend(uint32_t crc, const char* data, size_t size);
}

namespace rocksdb::crc32c {

uint32_t ExtendSse42(uint32_t crc, const char* data, size_t size);

static bool HasFeature(unsigned bit) {
  unsigned eax, ebx, ecx, edx;
  return __get_cpuid(1, &eax, &ebx, &ecx, &edx) && (ecx & bit);
}

static const bool kHasPclmul = HasFeature(bit_PCLMUL);

uint32_t Extend(uint32_t crc, const char* data, size_t size) {
  return kHasPclmul ? crc32c_pclmul::Extend(crc, data, size) : ExtendSse42(crc, data, size);
}

#ifdef __linux__

struct Feature {
  std::string_view name;
  unsigned bit;
};

// What a compiler may use with SSE4.2, which .cargo/config.toml also enables for the crates and their C code.
constexpr Feature kRequired[] = {
    {"SSE3", bit_SSE3}, {"SSSE3", bit_SSSE3}, {"SSE4.1", bit_SSE4_1}, {"SSE4.2", bit_SSE4_2}, {"POPCNT", bit_POPCNT},
};

static void Print(std::string_view text) { write(STDERR_FILENO, text.data(), text.size()); }

static void RequireFeatures() {
  bool is_missing = false;
  for (const Feature& feature : kRequired) {
    if (!HasFeature(feature.bit)) {
      Print(is_missing ? ", " : "klamm: this CPU lacks ");
      Print(feature.name);
      is_missing = true;
    }
  }

  if (is_missing) {
    Print(". Use an x86-64-v2 CPU or, in a virtual machine, the CPU type `host`\n");
    _exit(1);
  }
}

// `main` would be too late: the initializers of shared libraries already call the allocator, which uses these instructions.
[[gnu::used, gnu::section(".preinit_array")]] static void (*require_features)() = RequireFeatures;

#endif

}  // namespace rocksdb::crc32c

#endif
