name: Install GCC
description: Makes GCC 16 the C and C++ compiler of a Debian container for x86-64. Debian 12 has GCC 12. Needs micromamba.
runs:
  using: composite
  steps:
    # Without conda-forge's own C library, as the tests' clients link Debian's OpenSSL and zstd. The options point GCC at Debian's files.
    - run: |
        micromamba create --quiet --yes --prefix /opt/gcc --override-channels --channel conda-forge --no-deps \
          {gcc_impl,gxx_impl,libgcc-devel,libstdcxx-devel}_linux-64=16 libgcc=16 libstdcxx=16 {binutils,ld}_impl_linux-64
        specs="$(echo /opt/gcc/lib/gcc/*/*/specs)"
        # conda-forge adds a run path to every program, and a static position-independent program with one crashes at its start.
        sed -i 's/%{!static:-rpath [^}]*}//' "$specs"
        # Its libstdc++ refers to these functions weakly, so a static link could leave them out.
        printf '\n\n*lib:\n+ %%{static|static-pie:%s}\n\n' \
          "$(printf ' -u pthread_%s' create join detach once key_{create,delete} {get,set}specific cond_{wait,signal,broadcast,destroy})" >>"$specs"
        options='--sysroot=/ -B/usr/lib/x86_64-linux-gnu -idirafter /usr/include/x86_64-linux-gnu'
        for command in cc gcc c++ g++; do
          printf '#!/bin/sh\nexec %s %s "$@"\n' "/opt/gcc/bin/x86_64-conda-linux-gnu-$command" "$options" >"/usr/local/bin/$command"
          chmod +x "/usr/local/bin/$command"
        done
        # Programs that are linked dynamically need this libstdc++ instead of Debian's.
        echo /opt/gcc/lib >/etc/ld.so.conf.d/00-gcc.conf
        ldconfig
      shell: bash
