import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;

/** Runs Kafka's tools in one JVM, which stays warm. Each line of input has a class and its arguments, separated by tabs. */
public class PerfTools {
    public static void main(String[] unused) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (int run = 1; ; run++) {
            String line = input.readLine();
            if (line == null) {
                return;
            }
            String[] words = line.split("\t");
            Object arguments = Arrays.copyOfRange(words, 1, words.length);
            Class.forName("org.apache.kafka.tools." + words[0]).getMethod("main", String[].class).invoke(null, arguments);
            System.out.println("end " + run + ".");
        }
    }
}
