package dev.klamm.junit;

import dev.klamm.Klamm;
import java.lang.reflect.Proxy;
import java.util.Arrays;
import java.util.Map;
import java.util.Scanner;

/** Driver of the Java helpers: see test_helpers.py. It is in their package to get a cluster without JUnit's launcher. */
final class Driver {
    private Driver() {
    }

    public static void main(String[] arguments) {
        Scanner commands = new Scanner(System.in);
        if (arguments[0].equals("lab")) {
            lab(arguments, commands);
            return;
        }
        Klamm.Builder builder = Klamm.with();
        for (String pair : values(arguments, "config=")) {
            builder.config(pair.split("=")[0], pair.split("=")[1]);
        }
        Arrays.stream(values(arguments, "topic=")).forEach(builder::topic);
        Arrays.stream(values(arguments, "port=")).map(Integer::valueOf).forEach(builder::port);
        try (Klamm kafka = builder.start()) {
            System.out.println("ready " + kafka.bootstrapServers());
            commands.hasNext();
        }
    }

    private static void lab(String[] arguments, Scanner commands) {
        Map<String, Object> given = Map.of("topics", values(arguments, "topic="), "config", values(arguments, "config="));
        KlammTest annotation = (KlammTest) Proxy.newProxyInstance(Driver.class.getClassLoader(), new Class<?>[] {KlammTest.class},
            (proxy, method, none) -> given.getOrDefault(method.getName(), method.getDefaultValue()));
        try (KafkaLab kafka = Lab.cluster(annotation, "driver")) {
            System.out.println("ready " + kafka.bootstrapServers());
            while (commands.hasNext()) {
                switch (commands.next()) {
                    case "snapshot" -> kafka.snapshot("base");
                    case "reset" -> kafka.reset("base");
                    default -> kafka.produce("orders", commands.next());
                }
                System.out.println("done");
            }
        }
    }

    private static String[] values(String[] arguments, String prefix) {
        return Arrays.stream(arguments).filter(one -> one.startsWith(prefix)).map(one -> one.substring(prefix.length())).toArray(String[]::new);
    }
}
