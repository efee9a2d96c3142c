package kafkatests;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Pattern;

/**
 * One line of expected-failures.txt.
 *
 * @param tests matches the names of the tests
 * @param evidence is part of their failure, so that a failure for another reason is noticed
 * @param reason is a heading of docs/reference/kafka-differences.md
 */
record Expected(Pattern tests, String evidence, String reason) {
    static List<Expected> read(Path file) throws IOException {
        List<Expected> all = new ArrayList<>();
        String reason = null;
        for (String line : lines(file)) {
            String[] fields = line.split("\\s+", 2);
            if (line.startsWith("[") && line.endsWith("]")) {
                reason = line.substring(1, line.length() - 1);
            } else if (reason != null && fields.length == 2) {
                all.add(new Expected(Pattern.compile(fields[0]), fields[1], reason));
            } else {
                throw new IOException(file + ": expected [reason], or a test and a part of its failure: " + line);
            }
        }
        return all;
    }

    /** Returns the lines of a file without blank lines and comments. */
    static List<String> lines(Path file) throws IOException {
        return Files.readAllLines(file).stream().map(String::strip)
                .filter(line -> !line.isEmpty() && !line.startsWith("#")).toList();
    }

    boolean covers(TestCase test) {
        return tests.matcher(test.name()).matches();
    }
}
