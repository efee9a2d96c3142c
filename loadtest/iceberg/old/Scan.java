import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.iceberg.BaseTable;
import org.apache.iceberg.FileScanTask;
import org.apache.iceberg.StaticTableOperations;
import org.apache.iceberg.Table;
import org.apache.iceberg.expressions.Expressions;
import org.apache.iceberg.io.FileIO;
import org.apache.iceberg.io.InputFile;
import org.apache.iceberg.io.OutputFile;

/** Plans a scan of the table in each directory, as Trino does, and prints its number of rows. */
public class Scan implements FileIO {
  public static void main(String[] directories) throws Exception {
    for (String directory : directories) {
      String version = Files.readString(Path.of(directory, "metadata/version-hint.text"));
      String metadata = directory + "/metadata/v" + version + ".metadata.json";
      Table table = new BaseTable(new StaticTableOperations(metadata, new Scan()), directory);
      long rows = 0;
      for (FileScanTask task : table.newScan().includeColumnStats()
          .filter(Expressions.greaterThan("time", "2001-01-01T00:00:00+00:00")).planFiles()) {
        if (Files.size(Path.of(task.file().path().toString())) != task.file().fileSizeInBytes()) {
          throw new IllegalStateException("wrong size of " + task.file().path());
        }
        rows += task.file().recordCount();
      }
      System.out.println(rows);
    }
    System.exit(0); // the library's threads keep running
  }

  public InputFile newInputFile(String path) {
    return org.apache.iceberg.Files.localInput(path);
  }

  public OutputFile newOutputFile(String path) {
    throw new UnsupportedOperationException();
  }

  public void deleteFile(String path) {
    throw new UnsupportedOperationException();
  }
}
