import java.io.File;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import org.apache.kafka.server.log.remote.storage.Transferer;

/**
 * Makes a copy of LocalTieredStorage fail if a file is missing. By default it skips the file and reports success, so a replica that is
 * removed during a copy leaves an incomplete segment that counts as copied.
 */
public final class StrictTransferer implements Transferer {
  @Override
  public void transfer(File source, File target) throws IOException {
    boolean isOptional = source.getName().endsWith(".txnindex");
    if (!isOptional || source.exists()) {
      Files.copy(source.toPath(), target.toPath());
    }
  }

  @Override
  public void transfer(ByteBuffer source, File target) throws IOException {
    byte[] bytes = new byte[source.remaining()];
    source.get(bytes);
    Files.write(target.toPath(), bytes);
  }
}
